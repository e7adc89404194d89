# Calls `.ci/run` on Linux, whose checks are in `cargo xtask ci`, and tests the Raft library on Windows and macOS.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      full:
        description: Also run the long steps, and fail if anything is skipped
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    # The image has rustup, a C++ compiler, Python, Chromium and nginx.
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 360 || 150 }}
    steps:
      - name: Free disk space
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
          df -h .

      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The step `upgrade` builds the last release from the history.
          fetch-depth: ${{ inputs.full && '0' || '1' }}

      # xtask installs RocksDB, Kubo, the S3 servers and its other tools with micromamba.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none

      - name: Install Rust, cargo-nextest, Node.js, libclang and promtool
        run: |
          rustup toolchain install
          rustup target add x86_64-pc-windows-msvc aarch64-apple-darwin
          micromamba create --yes --override-channels --channel conda-forge --prefix "$RUNNER_TEMP/tools" cargo-nextest nodejs=26
          echo "$RUNNER_TEMP/tools/bin" >> "$GITHUB_PATH"
          sudo apt-get update
          sudo apt-get install --yes ccache haproxy libclang-dev prometheus python3-pip

      - run: .ci/run ${{ inputs.full && '--full' || '' }}

  library:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-2025, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - run: rustup toolchain install

      # The same crates as in xtask/src/ci/platforms.rs.
      - name: Test the crates of the Raft library that need no RocksDB
        run: >-
          cargo test --locked --no-fail-fast
          -p blockraft -p blockraft-blobs -p blockraft-blocks -p blockraft-blocks-segment -p blockraft-core -p blockraft-driver
          -p blockraft-flatfs -p blockraft-groups -p blockraft-input -p blockraft-log -p blockraft-log-file
          -p blockraft-log-redb -p blockraft-page-cache -p blockraft-peers -p blockraft-platform -p blockraft-raft
          -p blockraft-raft-blocks -p blockraft-raft-metrics -p blockraft-table -p blockraft-table-lsm -p blockraft-table-redb
          -p blockraft-testkit -p blockraft-transport -p blockraft-transport-quic -p blockraft-types
