//! The kinds of faults that a run may meet.

use core::fmt;

/// One kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// Messages vanish.
    Loss,
    /// Messages of consensus come twice.
    Duplication,
    /// Messages overtake others, some by a long time.
    Straggling,
    /// Groups of nodes are cut off from each other.
    Partition,
    /// A link works in a single direction.
    OneWay,
    /// Connections are closed and reopened.
    Reconnect,
    /// Payloads are lost or late while messages are not.
    BulkLoss,
    /// A node loses its power: state that isn't durable is lost, or kept in part.
    PowerCut,
    /// All nodes lose their power at once.
    PowerCutAll,
    /// A node is paused for a while.
    Pause,
    /// The disks of logs are slow.
    LogStall,
    /// A write to a log fails, and the node stops.
    LogFailure,
    /// Block stores are slow.
    StoreStall,
    /// A block store has no free space for a while.
    StoreFull,
    /// A write to a block store fails, and the node stops.
    StoreFailure,
    /// Copies of blocks rot.
    Rot,
    /// Clocks run at different speeds.
    Drift,
    /// Applying lags behind.
    SlowApply,
    /// Leadership is transferred.
    Transfer,
    /// Members are added, promoted, replaced and removed.
    Members,
    /// A node's disks are lost for ever.
    Wipe,
    /// Several leaders in a row lose their power moments after their election.
    Hunt,
    /// A bit of a payload flips on its way.
    Garbling,
    /// A node's disks return to an earlier state.
    RollBack,
    /// A node with lost disks comes back under its old id, with empty disks.
    Return,
    /// A node loses its power, and the synced end of its log.
    LostTail,
    /// An initial member starts later than the others.
    LateBirth,
    /// A process starts from an old copy of a running node's disks.
    Copy,
    /// A forced recovery lets a node continue alone although the other members live.
    ForcedRecovery,
    /// A real node shuts down gracefully, and starts again.
    Shutdown,
    /// The data plane learns late of applied entries.
    LateNotice,
    /// A deposed leader's background tasks continue for a while, although the node knows its successor.
    Lingering,
    /// Members lose blocks while they are down.
    LostBlocks,
    /// A whole node starts from a recent copy of a running member's disks, and competes for its connections.
    Clone,
    /// The members that a forced recovery has removed return as a majority.
    OldMajority,
    /// Nodes are killed or shut down during the uploads of owners, in a scenario of its own.
    InterruptedUploads,
}

impl Fault {
    /// All kinds.
    pub const ALL: [Self; 36] = [
        Self::Loss,
        Self::Duplication,
        Self::Straggling,
        Self::Partition,
        Self::OneWay,
        Self::Reconnect,
        Self::BulkLoss,
        Self::PowerCut,
        Self::PowerCutAll,
        Self::Pause,
        Self::LogStall,
        Self::LogFailure,
        Self::StoreStall,
        Self::StoreFull,
        Self::StoreFailure,
        Self::Rot,
        Self::Drift,
        Self::SlowApply,
        Self::Transfer,
        Self::Members,
        Self::Wipe,
        Self::Hunt,
        Self::Garbling,
        Self::RollBack,
        Self::Return,
        Self::LostTail,
        Self::LateBirth,
        Self::Copy,
        Self::ForcedRecovery,
        Self::Shutdown,
        Self::LateNotice,
        Self::Lingering,
        Self::LostBlocks,
        Self::Clone,
        Self::OldMajority,
        Self::InterruptedUploads,
    ];

    /// The kinds of the scenarios about identity and health, which strike only the second cluster of a run.
    pub const OF_SCENARIOS: [Self; 3] = [Self::LostBlocks, Self::Clone, Self::OldMajority];

    /// The name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::Duplication => "duplication",
            Self::Straggling => "straggling",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::Reconnect => "reconnect",
            Self::BulkLoss => "bulk-loss",
            Self::PowerCut => "power-cut",
            Self::PowerCutAll => "power-cut-all",
            Self::Pause => "pause",
            Self::LogStall => "log-stall",
            Self::LogFailure => "log-failure",
            Self::StoreStall => "store-stall",
            Self::StoreFull => "store-full",
            Self::StoreFailure => "store-failure",
            Self::Rot => "rot",
            Self::Drift => "drift",
            Self::SlowApply => "slow-apply",
            Self::Transfer => "transfer",
            Self::Members => "members",
            Self::Wipe => "wipe",
            Self::Hunt => "hunt",
            Self::Garbling => "garbling",
            Self::RollBack => "roll-back",
            Self::Return => "return",
            Self::LostTail => "lost-tail",
            Self::LateBirth => "late-birth",
            Self::Copy => "copy",
            Self::ForcedRecovery => "forced-recovery",
            Self::Shutdown => "shutdown",
            Self::LateNotice => "late-notice",
            Self::Lingering => "lingering",
            Self::LostBlocks => "lost-blocks",
            Self::Clone => "clone",
            Self::OldMajority => "old-majority",
            Self::InterruptedUploads => "interrupted-uploads",
        }
    }

    /// The kind with the given name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|fault| fault.name() == name)
    }

    const fn bit(self) -> u64 {
        1 << self as u32
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Faults(u64);

impl Faults {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// Whether `fault` is in the set.
    #[must_use]
    pub const fn has(self, fault: Fault) -> bool {
        self.0 & fault.bit() != 0
    }

    /// With `fault`.
    #[must_use]
    pub const fn with(self, fault: Fault) -> Self {
        Self(self.0 | fault.bit())
    }

    /// Without `fault`.
    #[must_use]
    pub const fn without(self, fault: Fault) -> Self {
        Self(self.0 & !fault.bit())
    }

    /// Without all of `others`.
    #[must_use]
    pub const fn minus(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// The kinds in the set.
    pub fn iter(self) -> impl Iterator<Item = Fault> {
        Fault::ALL.into_iter().filter(move |fault| self.has(*fault))
    }
}
