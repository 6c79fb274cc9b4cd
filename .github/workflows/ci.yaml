name: CI
on:
  push: {branches: [main]}
  pull_request:
  workflow_call: # release.yaml, which waits for all jobs
permissions: {contents: read}
# As in .ci/run. They also keep the caches small.
env: {CARGO_INCREMENTAL: 0, CARGO_PROFILE_DEV_DEBUG: none}
jobs:
  make:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # The steps of .ci/run.
          - name: lints
            minutes: 30
            run: .github/scripts/as-root.sh make check test-images
          - name: tests
            minutes: 45
            run: .github/scripts/as-root.sh make test
          - name: compatibility
            minutes: 30
            run: .github/scripts/as-root.sh make test-compatibility
          - name: cluster
            minutes: 45
            run: .github/scripts/as-root.sh make test-cluster-core
          # What it has no time for.
          - name: all tests with the k6 of the image
            minutes: 90
            run: .github/scripts/test-with-k6-of-image.sh test test-slow
          - name: all cluster tests with the k6 of the image
            minutes: 120
            run: .github/scripts/test-with-k6-of-image.sh test-cluster
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.minutes }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # the tests build the last release from it
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: stable, cache: false}
      # containerd and the last release are built there, which takes a while.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .tools
          key: tools-${{ matrix.name }}-${{ hashFiles('tools/**') }}
      - id: rust
        run: echo "version=$(rustc --version)" >>"$GITHUB_OUTPUT"
      # Only the dependencies are reused, because the files of a checkout are newer than any build.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target
          key: cargo-${{ matrix.name }}-${{ steps.rust.outputs.version }}-${{ hashFiles('Cargo.lock', '**/Cargo.toml', '!target/**') }}
      - run: ${{ matrix.run }}
        env: {GH_TOKEN: "${{ contains(matrix.run, 'k6-of-image') && github.token || '' }}"}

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
