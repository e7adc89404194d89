//! The restore points of a cluster: states in the bucket between its checkpoints.

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::tiering::command_position::CommandPosition;
use crate::tiering::pack::PackRecord;

/// The catalog's summary of all restore points. The individual points are listed only in the bucket.
///
/// Points and checkpoints are identified by their times, which are unique. The *base* of a point is the time of the
/// full checkpoint that its increments build on. No point has an older base than an earlier point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePointHistory {
    /// The oldest point that is retained. Its `stamp` is the end of its state.
    pub oldest: RestorePoint,
    /// The newest point with a manifest; all zero before the first.
    pub newest: RestorePoint,
    /// The last point that was begun.
    pub begun: RestorePoint,
    /// The last command that requested a restore point.
    pub wanted: CommandPosition,
    /// The voters that have announced that they are stopping, newest first.
    pub(crate) stopping: [Option<NodeId>; STOPPING_MAX],
}

/// A restore point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePoint {
    /// The point reflects all commands up to this one.
    pub stamp: CommandPosition,
    /// Seconds since 1970.
    pub time: u64,
    /// The time of the full checkpoint on which the point builds.
    pub base: u64,
}

/// A change of the [`RestorePointHistory`]. New variants come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RestorePointHistoryChange {
    /// Start keeping restore points, and the members' journals of changed records.
    Keep,
    /// Request a restore point of the current state or a later one.
    Want,
    /// Begin a point at the time `.0`, with the base `.1`.
    Begin(u64, u64),
    /// Begin a point with the state of the published checkpoint `.0`, whose base is `.1`. Refused if a later checkpoint
    /// or point was begun.
    Share(CommandPosition, u64),
    /// Record that the manifest of the begun point is stored.
    Publish(CommandPosition),
    /// Expire all restore points before this one.
    Expire(RestorePoint),
    /// Record that the voter `.0` is stopping (`true`), or is running again (`false`).
    SetStopping(NodeId, bool),
}

impl RestorePoint {
    /// A restore point from its fields.
    #[must_use]
    pub const fn new(stamp: CommandPosition, time: u64, base: u64) -> Self {
        Self { stamp, time, base }
    }
}

impl RestorePointHistory {
    /// Whether a point may need a pack that has no live block. Once false, the result stays false.
    #[must_use]
    pub fn holds(&self, pack: &PackRecord) -> bool {
        pack.is_verified && self.oldest.stamp < pack.changed
    }

    /// Whether the member has announced that it is stopping, and hasn't returned.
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

/// The most stopping voters that are recorded. That is enough to break the quorum of twice as many voters.
const STOPPING_MAX: usize = 16;
