name: Prepare the Linux suites
description: Installs what .ci/run expects of a Debian machine. That script installs the rest.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq maven systemd zstd
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: ./.github/actions/java
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - shell: bash
      run: |
        micromamba create -q -y -p /opt/gcc --override-channels -c conda-forge gcc=16 gxx=16
        echo /opt/gcc/bin >>"$GITHUB_PATH"
