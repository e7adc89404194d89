//! Deterministic simulation of blockraft's production code.
//!
//! Every random choice comes from a seed. Whole nodes run in a single thread with virtual time and faults, and the core
//! runs through every order of events within small bounds.
//!
//! # What it is
//!
//! Three ways to look for mistakes, all with production code instead of a model:
//!
//! - [`run`](run::run) makes a *world* from a seed: a group of one to seven members, and up to three more nodes. A node
//!   is the production logic: the driver's replica, the node's gate with the data plane behind it, the catalog, the
//!   replay at the start, the pending inlined blocks, the steps of reads, and the high-water marks of other nodes.
//!   Around the nodes are a virtual clock, a network that loses, delays, duplicates and reorders, disks that lose
//!   unsynced writes or return to an earlier state, clients, and judges that check the state of all nodes.
//! - [`catch_up`](catch_up::catch_up) lets a node join a group with a state of any size, under production's settings,
//!   and counts the bytes sent to the node.
//! - [`explore::explore`] visits every state that the core alone reaches within small bounds, once.
//!   [`Space::ALL`](explore::Space::ALL) names bounds small enough to visit all states: `cargo xtask sim --explore`
//!   goes through them.
//! # Where it stands
//!
//! Floor 5, above `blockraft-member`. The crate needs no runtime and pulls in neither RocksDB nor QUIC; production
//! never depends on it.
//!
//! ```text
//!   run ─► world ─► nemesis    strikes: partitions, power cuts, pauses, disks
//!            │        └─► admin  changes the members, and knows how many disks may be lost
//!            │ ├──► clients    ask one thing after the other; some write in a session, import, or pin step by step
//!            │ ├──► operator   attaches, purges and detaches a bucket, in one world of five
//!            │ └──► member     a node with its disks, over all its lives
//!            │        ├─► desk  the requests at a node: what its writer and reader do
//!            │        └─► life  replica, gate, catalog, with virtual threads around them
//!            │             └─► tasks  the chores of the bucket and of the keeper, and the keeper's users
//!            └────► stage      time, network, and the judges:
//!                     shadow   the log of each member, in memory and durable
//!                     testimony  what each node must remember of the others
//!                     fork     the judges that a node has for itself once it went on alone
//!                     oracle   the committed entries and what follows from them
//!                     pins     the steps of gradual pins, and pin_audit their laws in a node's catalog
//!                     pin_rules  what requests do to pins, and promises which pins were acknowledged
//!                     ledger   which commands of sessions were carried out, and which sessions expired
//!                     bucket   its objects, and a catalog of all committed entries to compare them with
//!                     history  what an answer to a read must say, and listing what all its pages together
//! ```
//!
//! # The course of a world
//!
//! 1. Trouble: clients work while the drawn faults strike. Clients with a session repeat a command of unknown outcome,
//!    at any node, until the outcome is known, and sometimes repeat a command of known outcome. In most worlds sessions
//!    expire.
//! 2. All faults end, but only a minimal quorum of every configuration that can be in force comes back. These nodes
//!    have to acknowledge a put within bounded time.
//! 3. The other nodes come back, except for nodes with lost disks. Clients stop. The keeper's work, a bucket's backlog
//!    and a last purge have to end. All members have to reach the same state and digest, and their holds are recounted.
//! 4. Every present block is read from every member.
//!
//! The [laws](law::Law) are checked after every event. The same seed gives the same [trace hash](run::Report::hash) on
//! every build of the same sources.
//!
//! # Examples
//!
//! ```
//! use blockraft_sim::limits::Limits;
//! use blockraft_sim::mistake::Planted;
//! use blockraft_sim::run::run;
//! use blockraft_sim::trace::Lines;
//!
//! let report = run(1, &Limits::default(), Planted::default(), Lines::Dropped);
//! assert_eq!(report.breach, None);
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
//! `cargo xtask sim` runs many seeds on all cores, and prints the command that repeats a failure; with `--seeded-bugs`
//! it measures how long every known mistake goes unnoticed.
//!
//! # Limits
//!
//! Worlds: the log's disk writes a batch wholly or not at all, and the block store is a model with the contract of the
//! real stores. Logs don't rot. Changes of members are requested at the leader itself, not through an operator's
//! commands. Bounds are checked every 20 ticks of a node. After a link is cut in one direction, its two ends notice and
//! close the connection, so lasting one-way links are left to the tests of the core.
//!
//! Gradual pins: in worlds without a keeper, a client asks for the steps. A step has one to three vertices.
//! Clients also follow production's course of a request for a pin, so the steps of one request may go through several
//! nodes. All members know request commands.
//!
//! The keeper: its clock runs faster than the node's. The simulator has its own loops for the steps of a pin, for the
//! collection and for the raise of the cluster version. Graphs are small and well-formed, so a collection pauses only
//! for an unreadable block. A commit of the folders has one change. A request cancels a replacement only after the raise.
//!
//! Owners: an owner has a quota always or never, and shares no pin. No member serves a site. Charges are swept after
//! seconds, and the backfill of the index has one step. The server's task that puts settings in force doesn't run.
//!
//! Rollbacks: a node with rolled-back or empty disks first meets only peers that remember more than its disks hold.
//! Without a reachable peer of that kind, a real node would go on with the others, and no law could be demanded of it;
//! worlds leave this case out. After the node has detected the rollback, it may meet any peer, whenever its supervisor
//! starts it again. For the same reason no disk returns to a state before its node had peers.
//!
//! Copies: a process started from a copy of a running node's disks only asks for the memory of other members, and all
//! members that can prove the copy's age answer at once. The layer above `blockraft-member` decides which of a node's
//! two processes stays connected: worlds assume that the original node reconnects.
//!
//! Forced recovery: a node that went on alone stays connected with the other members, unlike in production. Clients
//! don't ask it. The node is removed for good when it gives up its own history for that of the others, or when trouble
//! ends.
//!
//! Buckets: rotten and lost packs are restored when trouble ends. A checkpoint's hold on the log stops only the
//! compactions for evictions. Cold reads share no GETs, and puts don't wait for local room. No operator adopts the
//! objects from before a forced recovery.
//!
//! Exploration: no named space replaces a whole group of three, because a full visit would take too long; changes are
//! reverted in groups of one, and of three that become two. A state takes 16 bytes of memory. The numbers in
//! [`Bounds`](explore::Bounds) multiply: begin with [`Bounds::SMALL`](explore::Bounds::SMALL) and raise a single number
//! at a time.

pub mod campaign;
pub mod catch_up;
pub mod run;
#[cfg(seeded_bugs)]
pub mod score;
pub mod setbacks;

pub mod fault;
#[cfg(seeded_bugs)]
pub mod known;
pub mod law;
pub mod limits;
pub mod marks;
pub mod mistake;
pub mod trace;
pub mod weather;

pub mod chance;
pub mod time;

pub mod explore;

mod accounts;
mod admin;
mod block_disk;
mod bucket;
mod call;
mod clients;
mod dag;
mod desk;
mod drain;
mod ending;
mod happening;
mod history;
mod importer;
mod introductions;
mod leaning;
mod ledger;
mod life;
mod listing;
mod member;
mod nemesis;
mod network;
mod operator;
mod oracle;
mod owner_audit;
mod pin_audit;
mod pin_rules;
mod pinner;
mod pins;
mod place;
mod promises;
mod references;
mod requester;
mod session;
mod shadow;
mod shared_graph;
mod stage;
mod tasks;
mod tenancy;
mod testimony;
mod upkeep;
mod wanted;
mod world;

#[cfg(test)]
mod tests;
