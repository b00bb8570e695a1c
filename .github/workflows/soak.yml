name: Soak

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

# Each run continues the history of the previous run.
concurrency: soak

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: rust:1.100.1-bookworm
      # The system tests create network namespaces, mount file systems and trace processes.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade lane builds an earlier release.
          fetch-depth: 0
      - uses: ./.github/actions/linux-suites
      # The history makes the soak begin with the suites that ran least recently.
      - uses: actions/cache/restore@v4
        with:
          path: ~/.cache/ottla-conformance/soak-history.json
          key: soak-history-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: soak-history-
      # The script installs the servers that the suites need, and then runs `cargo xtask soak`.
      - run: .ci/run soak --minutes 270
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: ~/.cache/ottla-conformance/soak-history.json
          key: soak-history-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: soak-logs
          path: target/conformance/soak-*.log
