//! The examples of the manual, compiled as tests.
#![doc = include_str!("../../../docs/rust/state-machine.md")]
#![doc = include_str!("../../../docs/rust/raft-groups.md")]
#![doc = include_str!("../../../docs/rust/raft-recovery.md")]
#![doc = include_str!("../../../docs/rust/request-ids.md")]
