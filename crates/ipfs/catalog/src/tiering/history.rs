//! Restore points: catalog states saved in the bucket between full checkpoints, for point-in-time recovery.

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::tiering::command_position::CommandPosition;
use crate::tiering::pack::PackRecord;

/// The catalog's summary of all restore points. The individual points are listed only in the bucket.
///
/// Points and checkpoints are identified by their times, which are unique. The *base* of a point is the time of the
/// full checkpoint that its increments build on. Bases never decrease from one point to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePointHistory {
    /// The oldest restore point that is retained. Its `stamp` is the last command that its state includes.
    pub oldest: RestorePoint,
    /// The newest restore point whose manifest is stored in the bucket; all zero until there is one.
    pub newest: RestorePoint,
    /// The restore point that was started most recently, which may not be stored yet.
    pub begun: RestorePoint,
    /// The position of the last command that requested a restore point.
    pub wanted: CommandPosition,
    /// The voters that have announced that they are stopping, newest first.
    pub(crate) stopping: [Option<NodeId>; STOPPING_MAX],
}

/// A restore point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePoint {
    /// The restore point includes all commands up to this position.
    pub stamp: CommandPosition,
    /// The time of the restore point, in seconds since 1970.
    pub time: u64,
    /// The time of the full checkpoint on which this restore point builds, in seconds since 1970.
    pub base: u64,
}

/// A change of the [`RestorePointHistory`]. New variants come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RestorePointHistoryChange {
    /// Enable restore points, which also makes each member keep a journal of changed catalog records.
    Keep,
    /// Request a restore point that includes at least all commands applied so far.
    Want,
    /// Begin a restore point at the time `.0`, as an increment over the full checkpoint with the time `.1`.
    Begin(u64, u64),
    /// Begin a restore point that reuses the state of the published checkpoint `.0`, and builds on the full checkpoint
    /// with the time `.1`. Refused if a later checkpoint or restore point was begun.
    Share(CommandPosition, u64),
    /// Record that the manifest of the restore point begun at this position is stored in the bucket.
    Publish(CommandPosition),
    /// Expire all restore points before this one.
    Expire(RestorePoint),
    /// Record that the voter `.0` is stopping (`true`), or is running again (`false`).
    SetStopping(NodeId, bool),
}

impl RestorePoint {
    /// Creates a restore point.
    #[must_use]
    pub const fn new(stamp: CommandPosition, time: u64, base: u64) -> Self {
        Self { stamp, time, base }
    }
}

impl RestorePointHistory {
    /// Whether a retained restore point may still need `pack`, which must contain no current blocks. Once false, the
    /// result stays false.
    #[must_use]
    pub fn holds(&self, pack: &PackRecord) -> bool {
        pack.is_verified && self.oldest.stamp < pack.changed
    }

    /// Whether the member has announced that it is stopping, and hasn't since announced that it is running again.
    #[must_use]
    pub fn is_stopping(&self, node: NodeId) -> bool {
        self.stopping.contains(&Some(node))
    }

    pub(crate) fn set_stopping(&mut self, node: NodeId, is_stopping: bool) {
        let others = self.stopping.into_iter().flatten().filter(|other| *other != node);
        let mut all = is_stopping.then_some(node).into_iter().chain(others);
        self.stopping = core::array::from_fn(|_| all.next());
    }
}

/// The maximum number of voters recorded as stopping. That many are enough to cause quorum loss in a cluster with twice
/// as many voters.
const STOPPING_MAX: usize = 16;
