//! The examples at the end of each command's help.

pub(crate) const CLUSTER: &str = "\
Examples:
  cargo xtask cluster --seconds 120 --seed 7
      Kill and pause nodes, and check the clients' histories (xtask/README.md).
  cargo xtask cluster --all --seconds 60 --seed 7
      Check features together, also under partitions and catalog rebuilds (xtask/README.md).
  cargo xtask cluster --members --seconds 120 --seed 7
      Invite, remove, wipe and replace nodes with the CLI. Compares each write pause with that of an election.
  cargo xtask cluster --files --seconds 60 --seed 7
      Upload, pin, unpin and move references during continuous garbage collection.
  cargo xtask cluster --old ../older --seed 7
      Do a rolling upgrade under faults. Seed 8 starts with the other nodes on the old release.
  cargo xtask cluster --key-value
      Run the RaftNode example as real processes under faults.
  cargo xtask cluster --raft-program ../mine/target/debug/mine
      Test your own RaftNode program, with its transport and log (docs/rust/fault-tests.md).
  cargo xtask cluster --block-program --transport tcp
      Replicate a durable block store over the TCP example, under kills, partitions and deleted stores.
  cargo xtask cluster --bucket
      Store 10 GiB on three nodes with 1 GiB each, backed by Garage. Needs a large disk.
  cargo xtask cluster --control swallowed-syncs
      Test the checker: nodes that don't sync lose blocks, and it must detect that.";

pub(crate) const BENCH: &str = "\
Examples:
  cargo xtask bench
      Measure the puts of three IPFS nodes; --peers compares them with etcd. Takes at most ten minutes.
  cargo xtask bench --only block-store
      Compare the replicated block stores with etcd, and with the same stores without Raft.
  cargo xtask bench library calls
      Time every call of a durable block store member at two sizes. Also: keys, blobs.
  cargo xtask bench --operations get,delete --beside ../older
      Compare gets and deletes, also with an older release.
  cargo xtask bench --hosts --peers --plot results.svg
      Compare with etcd and Kubo across network namespaces (docs/reference/performance.md).
  cargo xtask bench --only bucket --only far-bucket --json out.json
      Measure tiered storage, and save the rows.
  cargo xtask bench maintenance --only backup
      Measure backups and restores. Each subcommand has its own options and --help.";

pub(crate) const CLIENTS: &str = "\
Examples:
  cargo xtask clients
      Run the JavaScript and Python clients, and read every acknowledged write back through another node.
      Also runs --adopt, --compare, --page, short rounds of --kubo, --folders and --swarm, and promtool on metrics and alerts.
      A part that lacks npm, pip, micromamba, nginx, Chromium or promtool prints `skipped:`, and the rest runs.
  cargo xtask clients --compare
      Fail on any difference from an offline Kubo that docs/reference/compatibility.md doesn't explain.
      The cases are in tests/clients/table.
  cargo xtask clients --kubo --rounds 20
      Run `ipfs add` through a follower while the leader is killed. Also checks the manual's options and nginx setup.
  cargo xtask clients --adopt --adopt-mib 1024 --adopt-from ~/.rustup
      Replicate the blocks directory of a stopped Kubo, remove the first member, and let Kubo verify both copies.
  cargo xtask clients --folders --sequences 1000
      Expect Kubo's root CID after each random `ipfs files` command.
  cargo xtask clients --page --picture docs/use/web-page.png
      Update the manual's screenshot. Shrink it with pngquant afterwards.
  cargo xtask clients --swarm --only bench
      Compare a node with Kubo. tests/clients/swarm/README.md describes all parts.";
