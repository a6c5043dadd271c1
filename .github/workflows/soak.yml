name: soak

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        jobs: [search, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Allow user namespaces
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: make soak SOAK=${{ matrix.jobs }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: soak-${{ matrix.jobs }}
          path: |
            build/soak
            build/swarm
            **/testdata/fuzz
            **/testdata/rapid
