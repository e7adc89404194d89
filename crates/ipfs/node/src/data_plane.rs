//! The I/O of the data plane: stores, transfers and snapshots.

pub(crate) mod block_writes;
pub(crate) mod deferred_stores;
pub(crate) mod effect_queue;
pub(crate) mod effects;
pub(crate) mod exchange_frame;
pub(crate) mod group_gate;
pub(crate) mod log_holds;
pub(crate) mod log_repair;
pub(crate) mod snapshot_tasks;
