# The checks that take too long for every commit, or whose result changes without a commit.
name: Scheduled

on:
  schedule:
    - cron: "23 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The step `random` simulates new seeds every week. Its log has the first seeds, and the command that replays a failure.
  full:
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  # `full` tests containers with a debug program. This job builds both stages of the real image, and tests its program.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none

      - run: docker build --file deploy/Containerfile --tag localhost/blockraft .

      - name: Start the unchanged Compose file, and reach its published ports
        working-directory: deploy
        run: |
          mkdir -m 700 secrets
          docker run --rm --network none localhost/blockraft secret > secrets/cluster
          chmod 644 secrets/cluster
          docker compose up --detach --wait
          curl --fail --fail-early http://127.0.0.1:5001/ready http://127.0.0.1:5002/ready http://127.0.0.1:5003/ready
          docker compose cp node-1:/usr/local/bin/blockraft "$RUNNER_TEMP"
          docker compose down --volumes

      - run: rustup toolchain install

      - run: cargo xtask containers --programs "$RUNNER_TEMP"

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none

      - name: Install Rust, and the version of cargo-deny that xtask pins
        run: |
          rustup toolchain install
          version=$(sed -n 's/.*name: "cargo-deny", version: "\([^"]*\)".*/\1/p' xtask/src/ci/deny.rs)
          micromamba create --yes --override-channels --channel conda-forge --prefix "$RUNNER_TEMP/deny" \
            "cargo-deny=${version:?not found in deny.rs}"
          echo "$RUNNER_TEMP/deny/bin" >> "$GITHUB_PATH"

      - run: cargo deny --locked check advisories
