name: CI
on:
  push: {branches: [main]}
  pull_request:
  workflow_call: # release.yaml
permissions: {contents: read}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # the tests build the released versions from it
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: stable, cache: false}
      # containerd and the released versions are built there, which takes a while.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .tools
          key: tools-${{ hashFiles('tools/**') }}
      - run: .github/scripts/as-root.sh bash .ci/run
      - run: .github/scripts/test-with-k6-of-image.sh
        env: {GH_TOKEN: "${{ github.token }}"}

  # A weakness of a dependency that became known today has nothing to do with the change that is tested. So it stops a
  # release, which a tag begins, and nothing else. Exceptions stand in deny.toml.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    continue-on-error: ${{ github.ref_type != 'tag' }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: make advisories
