# A tag with the version, such as v1.2.3, publishes both images for two architectures, and the programs, packed and alone.
# With them come their checksums, lists of what is linked into them (SBOMs), and a statement by GitHub from which commit they
# were built.
# The repository's variable REGISTRY says where images go, such as registry.example.com/load-tests, and its secrets
# REGISTRY_USER and REGISTRY_PASSWORD who may write there. Without that variable, the release has no images.
name: Release
on:
  push: {tags: ["v*"]}
# Only the job `publish` may write anything.
permissions: {contents: read}
jobs:
  # Stops a tag with the wrong version before the tests take their time.
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/scripts/release-notes.sh "$GITHUB_REF_NAME"

  test:
    needs: version
    uses: ./.github/workflows/ci.yaml

  build:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/scripts/build-linux.sh "$ARCHITECTURE"
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
      - run: .github/scripts/test-programs.sh {tminus-scheduler,tminus-agent,k6}-linux-"$ARCHITECTURE"
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.architecture }}
          path: |
            tminus-*-linux-*
            image-*.tar

  # Only for clusters: k6 and its agent run in the pods.
  macos:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/scripts/build-macos.sh
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: macos
          path: tminus-scheduler-darwin-*

  publish:
    needs: [test, build, macos]
    runs-on: ubuntu-24.04
    permissions:
      contents: write # for the release
      id-token: write # for the statements about the build
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: {merge-multiple: true}
      - run: .github/scripts/pack.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - id: images
        if: vars.REGISTRY != ''
        run: .github/scripts/push-images.sh "$GITHUB_REF_NAME"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      # GitHub attests the builds of a private repository only on some plans, so there the release goes on without.
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        continue-on-error: ${{ github.event.repository.private }}
        with: {subject-checksums: SHA256SUMS}
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        if: vars.REGISTRY != ''
        continue-on-error: ${{ github.event.repository.private }}
        with:
          subject-name: ${{ vars.REGISTRY }}/tminus-agent
          subject-digest: ${{ steps.images.outputs.agent }}
          push-to-registry: true
          create-storage-record: false
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        if: vars.REGISTRY != ''
        continue-on-error: ${{ github.event.repository.private }}
        with:
          subject-name: ${{ vars.REGISTRY }}/tminus-scheduler
          subject-digest: ${{ steps.images.outputs.scheduler }}
          push-to-registry: true
          create-storage-record: false
      - run: .github/scripts/publish.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
