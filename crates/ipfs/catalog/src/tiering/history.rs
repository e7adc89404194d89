//! The restore points of a cluster: states in the bucket between its checkpoints.

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::tiering::command_position::CommandPosition;
use crate::tiering::pack::PackRecord;

/// The record of all restore points. Only the bucket lists the single points.
///
/// Points and checkpoints are named by their times, which are unique. The *base* of a point is the time of the full
/// checkpoint below its increments. No point has an older base than an earlier point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePointHistory {
    /// The oldest point that stays. Its stamp is the end of its state.
    pub oldest: RestorePoint,
    /// The newest point with a manifest; all zero before the first.
    pub newest: RestorePoint,
    /// The last point that was begun.
    pub begun: RestorePoint,
    /// The last request for a point.
    pub wanted: CommandPosition,
    /// The voters that have announced their stop, newest first.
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
pub enum HistoryChange {
    /// Begin the history, and the members' journals of changed records.
    Keep,
    /// Ask for a point of the present state or a later one.
    Want,
    /// Begin a point at the time `.0`, with the base `.1`.
    Begin(u64, u64),
    /// Begin a point with the state of the published checkpoint `.0`, whose base is `.1`. Refused if a later checkpoint
    /// or point was begun.
    Share(CommandPosition, u64),
    /// Record that the manifest of the begun point is stored.
    Publish(CommandPosition),
    /// Give up all points before this one.
    Expire(RestorePoint),
    /// Record that the voter `.0` stops, or else that it runs again.
    SetStopping(NodeId, bool),
}

impl RestorePoint {
    /// See the fields.
    #[must_use]
    pub const fn new(stamp: CommandPosition, time: u64, base: u64) -> Self {
        Self { stamp, time, base }
    }
}

impl RestorePointHistory {
    /// Whether a point may need a pack that has no live block. Once false, the answer stays false.
    #[must_use]
    pub fn holds(&self, pack: &PackRecord) -> bool {
        pack.is_verified && self.oldest.stamp < pack.changed
    }

    /// Whether the member has announced its stop, and hasn't returned.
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

/// Enough to end the quorum of twice as many voters.
const STOPPING_MAX: usize = 16;
