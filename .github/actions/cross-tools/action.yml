name: Prepare cross-compilation
description: Installs the standard libraries, LLVM tools and emulators, which xtask does not install for a user other than root.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - shell: bash
      run: |
        rustup toolchain install
        rustup component add llvm-tools
        rustup target add aarch64-unknown-linux-gnu aarch64-apple-darwin x86_64-pc-windows-gnu
        sudo apt-get update -qq
        sudo apt-get install -y -qq --no-install-recommends \
          qemu-user-static libc6-arm64-cross libgcc-s1-arm64-cross wine wine64
