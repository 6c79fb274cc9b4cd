name: Nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: stable, cache: false}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .tools
          key: nightly-tools-${{ hashFiles('tools/**') }}
      # Ubuntu's usual mirrors have no arm64. The packages are only unpacked, so Debian can get them.
      - run: docker run --rm --volume "$PWD:$PWD" --workdir "$PWD" python:3.15-bookworm tools/get.sh arm64
      - run: .github/scripts/as-root.sh make --keep-going nightly
