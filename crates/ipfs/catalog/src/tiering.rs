//! The records of tiered storage in a bucket: which pack holds each block, and which blocks are waiting to be packed.
//!
//! A catalog without a bucket has none of these records. The module `tiering` of `blockraft-node-core` has the rules
//! and their reasons.

pub(crate) mod command;
pub(crate) mod command_position;
pub(crate) mod history;
pub(crate) mod location;
pub(crate) mod pack;
pub(crate) mod prefix_claim;
pub(crate) mod reader;
pub(crate) mod rules;
pub(crate) mod run;
pub(crate) mod snapshot_location;
pub(crate) mod tier;

pub use crate::transfer::increment::{DumpMergeStep, DumpMerger};
pub use command::{BlockOffsets, TieringChange, TieringCommand};
pub use command_position::CommandPosition;
pub use history::{RestorePoint, RestorePointHistory, RestorePointHistoryChange};
pub use location::{TierLocation, TieredBlock};
pub use pack::{BlockTotals, ClusterHistoryEpoch, PackRecord, PackState};
pub use prefix_claim::BucketPrefixClaim;
pub use reader::PackedBlock;
pub use snapshot_location::{is_left_in_bucket, is_safe_in_bucket, without_location};
pub use tier::{BackfillProgress, BucketTier, Checkpoint, CheckpointState, Report, TierPhase};
