# actionlint accepts this workflow, but it has not run on GitHub or another forge.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # Tests create network namespaces, and need an init process that reaps killed daemons.
      options: --init --privileged
    steps:
      - &install-git
        name: Install what the actions need
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - &checkout
        uses: actions/checkout@v7
        with:
          # Package versions count the commits, and upgrade tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - &install-micromamba
        name: Install micromamba for the programs that Debian lacks
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - &install-toolchain
        name: Install CMake 4.4 and Node.js 26; tools/setup installs GCC 16
        run: |
          micromamba create -y -p /opt/tools -c conda-forge cmake=4.4 nodejs=26
          ln -s /opt/tools/bin/cmake /opt/tools/bin/node /usr/local/bin/
      - name: Install actionlint
        run: |
          micromamba create -y -p /opt/actionlint -c conda-forge actionlint=1.7.12
          ln -s /opt/actionlint/bin/actionlint /usr/local/bin/
      - run: tools/setup ci
      - run: .ci/run

  tooling:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init --privileged
    steps:
      - *install-git
      - *checkout
      - *install-micromamba
      - run: tools/setup ci
      - run: tools/check tooling

  bazelisk:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init
    steps:
      - *install-git
      - *checkout
      - *install-micromamba
      - run: tools/setup check
      - name: Install Bazelisk, which precedes Debian's Bazel on PATH
        run: |
          apt-get install -y --no-install-recommends curl
          curl --fail --location --output /usr/local/bin/bazel \
            https://github.com/bazelbuild/bazelisk/releases/download/v1.31.0/bazelisk-linux-amd64
          chmod +x /usr/local/bin/bazel
          bazel --version | grep '^bazel 9\.'
      - run: tools/check

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        part: [asan, tsan, fuzz, simulation, leases, includes, optimised, packages, autoscaling,
               portable, kubernetes, embedding, toolchains, debian13, consul, robustness,
               databases, sites, soak, renewal, previous, everyday, mutations, boringssl]
    steps:
      - *install-git
      - *checkout
      - *install-micromamba
      - *install-toolchain
      - run: tools/setup all
      - run: tools/check ${{ matrix.part }}
