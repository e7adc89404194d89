# Prepares a runner and calls `.ci/run`. The checks themselves are in `cargo xtask ci`.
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
    # The image has rustup, a C++ compiler, Node.js, Python, Chromium and nginx.
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 300 || 150 }}
    steps:
      - name: Free disk space
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
          df -h .

      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      # xtask installs RocksDB, Kubo, the S3 servers and its other tools with micromamba.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none

      - name: Install Rust, cargo-nextest, libclang and promtool
        run: |
          rustup toolchain install
          micromamba create --yes --override-channels --channel conda-forge --prefix "$RUNNER_TEMP/nextest" cargo-nextest
          echo "$RUNNER_TEMP/nextest/bin" >> "$GITHUB_PATH"
          sudo apt-get update
          sudo apt-get install --yes ccache haproxy libclang-dev prometheus python3-pip

      - run: .ci/run ${{ inputs.full && '--full' || '' }}
