name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: rustup toolchain install
      - run: cargo xtask release-check --tag "$GITHUB_REF_NAME" --only deny

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  # Without a base commit, the job above runs every short suite.
  previous-manual:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.100.1-bookworm
      # The examples run in private namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/linux-suites
      - run: .ci/run release-check --only manual

  package:
    needs: version
    strategy:
      matrix:
        include:
          # One job builds both Linux architectures, so that its Containerfile names both.
          - name: linux
            os: ubuntu-24.04
            targets: --target x86_64-unknown-linux-gnu --target aarch64-unknown-linux-gnu
          - name: windows
            os: ubuntu-24.04
            targets: --target x86_64-pc-windows-gnu
          - name: macos-aarch64
            os: macos-15
            targets: --target aarch64-apple-darwin
          - name: macos-x86_64
            os: macos-15-intel
            targets: --target x86_64-apple-darwin
    runs-on: ${{ matrix.os }}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: runner.os == 'Linux'
        uses: ./.github/actions/cross-tools
      - if: runner.os == 'macOS'
        run: rustup toolchain install
      - uses: ./.github/actions/java
      - run: cargo xtask package ${{ matrix.targets }}
      - uses: actions/upload-artifact@v4
        with:
          name: package-${{ matrix.name }}
          path: target/package
          if-no-files-found: error

  image:
    needs: [test, previous-manual, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: package-linux
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build and push the image
        run: |
          sha256sum --check SHA256SUMS
          docker buildx build --platform linux/amd64,linux/arm64 --file Containerfile \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --tag "ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" --push .

  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: package-*
          path: artifacts
      - name: Merge the packages and verify their checksums
        run: |
          mkdir release
          # Several jobs build the test kit's platform-independent files. The Linux job's copies come last and win.
          for directory in artifacts/package-{windows,macos-*,linux}; do
            (cd "$directory" && sha256sum --check SHA256SUMS)
            find "$directory" -type f ! -name SHA256SUMS -exec cp {} release \;
          done
          (cd release && sha256sum -- *) > SHA256SUMS
          mv SHA256SUMS release
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --verify-tag \
            --title "Ottla ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
