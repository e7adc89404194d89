//! The IPFS node's logic, without a runtime. Internal to blockraft, with no stable API.
//!
//! Nothing here reads a clock, spawns a task or opens a socket. `blockraft-node` supplies those, and so does the simulator.
//!
//! | module | purpose |
//! |---|---|
//! | [`member`] | the catalog's state machine, the append gate (which keeps an entry out of the log until its payloads are stored), and the steps of reads, writes, pins and MFS commits |
//! | [`payloads`] | replicates, fetches and reclaims block payloads outside the Raft log |
//! | [`keeper`] | background tasks that complete, replace, release and expire pins |
//! | [`tiering`] | tiered storage: packing, eviction, cold reads, checkpoints and pack removal |
//! | [`packs`] | the object formats of tiered storage and backups |

pub mod keeper;
pub mod member;
pub mod packs;
pub mod payloads;
pub mod tiering;
