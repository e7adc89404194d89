//! The records of a bucket: which pack holds each block, and which blocks wait for a pack.
//!
//! A catalog without a bucket has none of these records. `docs/design/bucket.md` has the rules and their reasons.

pub(crate) mod carried;
pub(crate) mod command;
pub(crate) mod history;
pub(crate) mod pack;
pub(crate) mod place;
pub(crate) mod reader;
pub(crate) mod rules;
pub(crate) mod run;
pub(crate) mod stamp;
pub(crate) mod tenure;
pub(crate) mod tier;

pub use crate::copies::increment::{Merge, MergeStep};
pub use carried::{is_left_in_bucket, is_safe_in_bucket, without_place};
pub use command::{ColdChange, ColdCommand, Offsets};
pub use history::{History, HistoryChange, Point};
pub use pack::{Amount, Epoch, Pack, PackState};
pub use place::{Place, Placed};
pub use reader::Located;
pub use stamp::Stamp;
pub use tenure::Tenure;
pub use tier::{Backfill, Checkpoint, CheckpointState, Phase, Report, Tier};
