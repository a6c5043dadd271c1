name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # make test runs with nothing but Go, make, git and Debian's required packages.
  base:
    strategy:
      fail-fast: false
      matrix:
        user: [nobody, root]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
      - name: Allow user namespaces
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: .ci/bare ${{ matrix.user }} make test

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: make lint

  # The other tiers compare quorate with Debian 12's programs, and build earlier releases from the git history.
  cluster:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test-cluster

  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test-release

  kernel:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test-kernel
