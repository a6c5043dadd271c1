name: soak

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

# Each run continues the record of the previous one.
concurrency: soak

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Allow user namespaces
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: actions/cache/restore@v4
        with:
          path: build/soak-record
          key: soak-record-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: soak-record-
      - name: Merge the records
        run: |
          mkdir -p build && touch build/soak-record
          LC_ALL=C sort -u -o scripts/soak-record scripts/soak-record build/soak-record
      # The last job may take 90 minutes more.
      - run: make soak SOAK=4h
        timeout-minutes: 345
      - if: always()
        run: LC_ALL=C sort -u -o build/soak-record scripts/soak-record build/soak-record
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: build/soak-record
          key: soak-record-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: soak
          path: |
            scripts/soak-record
            build/soak
            build/swarm
            **/testdata/fuzz
            **/testdata/rapid
