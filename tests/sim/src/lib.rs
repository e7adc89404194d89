//! Deterministic simulation of blockraft's production code.
//!
//! All random choices derive from a seed. Nodes run on one thread with virtual time and injected faults, and a bounded
//! model checker runs the Raft core through every ordering of events.
//!
//! # Overview
//!
//! The crate offers three ways to find bugs in production code:
//!
//! - [`run`](run::run) generates a simulation run from a seed, with one to seven members and up to three extra nodes.
//!   Each is a real `Node`. The simulator supplies a virtual clock, clients, checkers, a network that drops, delays,
//!   duplicates and reorders messages, and disks that lose unsynced writes or roll back.
//! - [`catch_up`](catch_up::catch_up) adds a node to a group with a state of any size, using production settings, and
//!   counts the bytes sent to it.
//! - [`explore::explore`] visits every state that the core can reach within small limits, once.
//!   [`Space::ALL`](explore::Space::ALL) lists limits that allow an exhaustive search; `cargo xtask sim --explore` runs
//!   them, and also those of [`explore::explore_voters`], which promotes and demotes members with `set_voters`.
//!
//! # Dependencies
//!
//! The crate builds on `blockraft-node`. It pulls in neither RocksDB nor QUIC, and production never depends on it.
//!
//! ```text
//!   simulation ───► nemesis    injects faults: partitions, power cuts, pauses, disks
//!            │        └─► admin  changes the members, and knows how many disks may be lost
//!            │ ├──► clients    send sequential requests; some write in a session, import, or pin step by step
//!            │ ├──► operator   attaches, purges and detaches a bucket, in about one run in four
//!            │ └──► member     a node with its disks, across restarts
//!            │        └─► real  runs a `Node` on a checked log, block store and transport
//!            └────► env        time, network, and the checkers:
//!                     shadow   the log of each member, in memory and durable
//!                     high_water_model  what each node must remember of the others
//!                     fork     separate checkers for a node after a forced recovery
//!                     oracle   the committed entries and what follows from them
//!                     pins     the steps of gradual pins; pin_audit checks their invariants in a node's catalog
//!                     pin_rules  what requests do to pins; promises tracks which pins were acknowledged
//!                     ledger   which commands of sessions were carried out, and which sessions expired
//!                     bucket   its objects, and a catalog of all committed entries to compare them with
//!                     history  the valid results of a read; listing checks paginated results
//! ```
//!
//! # What is simulated
//!
//! The tasks of `blockraft-node` and `blockraft-peers` run between the simulator's events, on a paused tokio clock.
//! Threads become tasks, so no run finds a race between threads. Any stop of a node that no fault explains is a
//! violation. The log, block store, catalog table, transport and bucket are in memory. The transport ignores addresses,
//! and log writes are checked when they become durable.
//!
//! `blockraft-server` and the front ends don't run. The simulator imitates the server's steps that save high-water
//! marks, shut a node down and force a recovery.
//!
//! # Phases of a simulation run
//!
//! 1. Clients work while random faults are injected. Clients with a session retry a command on any node until its
//!    outcome is known, and sometimes resend a completed one. Sessions expire in most runs.
//! 2. The faults stop, but only a minimal quorum of each possibly active configuration comes back. These nodes must
//!    acknowledge a put within a time limit.
//! 3. The other nodes come back, unless their disks were lost, and the clients stop. Background pin work, bucket
//!    uploads and a final purge must finish. All members must reach the same state and digest, and their pin counts are
//!    recomputed.
//! 4. Every existing block is read from every member.
//! 5. About one run in four ends with a *scenario*: a new cluster of three to five nodes, with the production identity
//!    checks, meets [lost blocks, a clone, or a returning old majority](fault::Fault::OF_SCENARIOS). A few
//!    other runs end with a new cluster of three nodes whose [uploads are interrupted](fault::Fault::InterruptedUploads).
//!
//! The [invariants](invariant::Invariant) are checked after every event. The same seed gives the same [trace
//! hash](run::Report::hash) on every build of the same sources.
//!
//! # Examples
//!
//! ```
//! use blockraft_sim::limits::Limits;
//! use blockraft_sim::active_mutation::ActiveMutation;
//! use blockraft_sim::run::run;
//! use blockraft_sim::trace::Lines;
//!
//! let report = run(1, &Limits::default(), ActiveMutation::default(), Lines::Dropped);
//! assert_eq!(report.violation, None);
//! println!("{} events in {} µs of virtual time", report.events, report.micros);
//! ```
//!
//! ```
//! use blockraft_sim::explore::{Bounds, explore};
//!
//! let bounds = Bounds { timeouts: 1, crashes: 0, ..Bounds::SMALL };
//! let census = explore(bounds, 1_000_000, |config| config).expect("no law is broken");
//! assert!(census.closed);
//! println!("{} states", census.states);
//! ```
//!
//! `cargo xtask sim` runs many seeds on all cores and prints the command that reproduces a failure. With
//! `--seeded-bugs`, it measures how long each injected bug takes to detect.
//!
//! # Limits
//!
//! Simulation runs: log batches are written atomically and never suffer bit rot. The block store is a model with the
//! same contract as the real stores. Membership changes are submitted directly to the leader, not through operator
//! commands. Resource limits are checked every 25 ticks of a node. When a link fails in one direction, both ends close
//! the connection, so only the core's tests cover lasting one-way partitions.
//!
//! Timing: timers round up to a millisecond. Runs with owners shorten two production timers to 10 seconds: the refund of
//! lost uploads, and the distrust of a clock that jumped.
//!
//! Checks: GC must spare the pins that its node had applied when it began to select garbage; later pins may lose blocks.
//! The temporary pin of a deployment expires after a day, which is longer than any run.
//!
//! Gradual pins: in runs without a keeper (the `keeper` module of `blockraft-node-core`), a client requests the steps,
//! each of one to three DAG nodes. Clients also use the production pin request logic, so one request's steps may go
//! through several nodes. All members support request commands.
//!
//! The keeper: DAGs are small and well-formed, so garbage collection pauses only for an unreadable block. MFS has three
//! files. A catalog alarm comes from a falsified report, in runs without a bucket; no catalog really differs. The
//! session table holds at least the two sessions of each node.
//!
//! Owners: quotas are never added or removed, no pins are shared, and no sites are served. The index backfill takes one
//! step. The server task that applies settings doesn't run. The keeper's waits are shortened to 10 seconds at most.
//!
//! Rollbacks: a node with rolled-back or empty disks at first connects only to peers that remember a later state of it.
//! Without such a peer, a real node would rejoin and no invariant could be guaranteed, so that case isn't simulated.
//! For the same reason, no disk rolls back to before its node had peers. Once the node has detected the rollback, it
//! may connect to any peer after a restart.
//!
//! Copies: a process started from a copy of a running node's disks only queries the other members' high-water marks,
//! and all members that can prove it stale respond immediately. The code above the `member` module of
//! `blockraft-node-core` decides which of the two processes stays connected; only a scenario runs that code.
//!
//! Forced recovery: unlike in production, the recovered node stays connected to the other members, but clients don't
//! use it. It is removed permanently when it adopts the others' history or when the fault phase ends.
//!
//! Scenarios: the only other faults are power cuts and cut links, while `can-stop` is asked. Nodes have no bucket, pin
//! only uploads, and save no high-water marks. A clone starts while its original is connected to all members.
//! `can-stop` evaluates the reports that a member collects, not those of a client. The handshake is that of custom
//! transports, not QUIC's.
//!
//! Buckets: corrupt and lost packs are restored when the fault phase ends. Objects from before a forced recovery
//! are never adopted, and the bucket never moves. A cluster that takes over the prefix runs no nodes.
//!
//! Exploration: no predefined state space replaces all members of a group of three, because an exhaustive search would
//! take too long; changes are reverted in groups of one, and of three that become two. A state takes 16 bytes of
//! memory. The numbers in [`Bounds`](explore::Bounds) multiply: begin with [`Bounds::SMALL`](explore::Bounds::SMALL)
//! and raise a single number at a time.
//!
//! # Invariants of optional features
//!
//! Some seeds add one of these features, and an option of `cargo xtask sim` adds it to all runs:
//!
//! | feature | what must hold |
//! |---|---|
//! | pins | All blocks of a complete pin are present and held, and a released pin holds none. An acknowledged pin exists until a request removes it. |
//! | background pin tasks and MFS (`--keeper`) | GC spares the blocks that an incomplete pin needs. The MFS root is always pinned, and each acknowledged change takes effect exactly once. After the faults, the leader finishes all work unaided. A falsified catalog report stops GC. |
//! | tenants (`--owners`) | Pins, usage and listings match an independent model. Usage never grows beyond a quota, and no pin expires early unless a quorum's clocks are ahead. Concurrent changes of a cluster setting converge. |
//! | tiered storage (`--bucket`) | Despite outages, late writes, corruption and lost packs, every committed block is at its recorded location or on the members, and every published checkpoint is complete. After a takeover, neither cluster deletes what the other needs. |
//! | lost blocks | An operator who obeys `members can-stop` never makes a block unreadable. Once the verdict is healthy, every lost copy is back. |
//! | identity | A clone exits, and its member keeps working. A node that has heard of its removal acknowledges no new write. |
//! | interrupted uploads | Acknowledged blocks stay, each usage matches a recount, and no upload that fits is refused. |

pub mod campaign;
pub mod catch_up;
pub mod run;
#[cfg(mutations)]
pub mod score;
pub mod setbacks;

pub mod active_mutation;
pub mod coverage;
pub mod fault;
pub mod invariant;
pub mod limits;
#[cfg(mutations)]
pub mod mutation_list;
pub mod parameters;
pub mod trace;

pub mod rng;
pub mod time;

pub mod explore;

mod accounts;
mod admin;
mod bias;
mod block_disk;
mod bucket;
mod call;
mod client_operation;
mod clients;
mod dag;
mod drain;
mod drills;
mod ending;
mod environment;
mod event_queue;
mod high_water_model;
mod history;
mod importer;
mod ledger;
mod listing;
mod member;
mod nemesis;
mod network;
mod node_index;
mod operator;
mod oracle;
mod origins;
mod owner_audit;
mod pin_audit;
mod pin_rules;
mod pinner;
mod pins;
mod promises;
mod real;
mod references;
mod replica_checks;
mod requester;
mod scenario;
mod session;
mod shadow;
mod shared_dag;
mod simulation;
mod tenancy;
mod upkeep;

#[cfg(test)]
mod tests;
