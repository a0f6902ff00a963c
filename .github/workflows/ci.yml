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
        uses: actions/checkout@v6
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
        name: Install GCC 16, CMake 4.4 and Node.js 26
        run: |
          micromamba create -y -p /opt/tools -c conda-forge gxx_impl_linux-64=16 cmake=4.4 nodejs=26
          ln -s /opt/tools/bin/cmake /opt/tools/bin/node /usr/local/bin/
          for name in gcc g++ cc c++; do
            printf '#!/bin/sh\nexec /opt/tools/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' \
              "$name" >"/usr/local/bin/$name"
            chmod +x "/usr/local/bin/$name"
          done
          # Programs load this C++ library, and clang compiles with it.
          cp -P /opt/tools/lib/libstdc++.so.6* /usr/local/lib/ && ldconfig
          mkdir -p /usr/lib/llvm-22/bin
          echo "--gcc-install-dir=$(dirname "$(gcc -print-libgcc-file-name)")" \
            >/usr/lib/llvm-22/bin/x86_64-pc-linux-gnu.cfg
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
      - run: tools/setup check
      - name: Install Bazelisk, which precedes Debian's Bazel on PATH
        run: |
          apt-get install -y --no-install-recommends npm
          npm install --global --prefix /usr/local @bazel/bazelisk@1.28.1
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
