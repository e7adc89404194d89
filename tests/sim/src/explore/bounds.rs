//! The bounds of an exploration: every repeatable event has a highest number, so the space is finite.

/// The bounds of an exploration: the possible events, and how often they may happen over all members together.
///
/// Any message may be late without limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Voters, 1 to 7.
    pub members: u8,
    /// Learners besides the voters.
    pub learners: u8,
    /// How often an election timeout may run out.
    pub timeouts: u8,
    /// Ticks of leaders: heartbeats, and with enough of them in silence the end of leadership.
    pub beats: u8,
    /// Proposals of a single entry.
    pub proposals: u8,
    /// Questions for a read index.
    pub reads: u8,
    /// Power cuts, followed by a restart. Any number of the oldest writes under way survives.
    pub crashes: u8,
    /// Power cuts that also lose the last durable entry of a log; the log knows of the loss.
    pub forgets: u8,
    /// Lost messages. If messages may overtake others, no losses are needed: a late message is as good as lost.
    pub losses: u8,
    /// Messages that arrive twice.
    pub repeats: u8,
    /// Requested transfers of leadership.
    pub transfers: u8,
    /// Requested changes of members.
    pub changes: u8,
    /// The kind of change.
    pub change: Change,
    /// Requests to revert a change of members.
    pub reverts: u8,
    /// The state at the beginning.
    pub begin: Begin,
    /// The order in which messages may arrive.
    pub order: Order,
    /// When writes become durable.
    pub disk: Disk,
}

/// The state in which an exploration begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Begin {
    /// All members are newborn.
    Newborn,
    /// The member with the lowest id leads, all members hold the first entry of its term, and the change of members was
    /// just requested. The bounds count only later events.
    AmidChange,
}

/// The kind of a change of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Every learner becomes a voter.
    Grow,
    /// The member with the lowest id leaves. It is the first to campaign in every exploration.
    Shrink,
    /// All learners become voters, and the member with the lowest id leaves.
    Replace,
}

/// The order in which messages between two members may arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Any order.
    Any,
    /// The order of sending for every pair, as over a connection.
    PerPair,
}

/// When a write becomes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// Before any other event.
    AtOnce,
    /// At any later time, in order, or never if the power fails before.
    Late,
    /// Never, although the disk immediately reports success. A control: the invariants must notice the lie.
    Lies,
}

impl Bounds {
    /// Three members with immediate disks, and few events: enough for an election, an entry and a crash.
    pub const SMALL: Self = Self {
        members: 3,
        learners: 0,
        timeouts: 2,
        beats: 0,
        proposals: 1,
        reads: 0,
        crashes: 1,
        forgets: 0,
        losses: 0,
        repeats: 0,
        transfers: 0,
        changes: 0,
        change: Change::Replace,
        reverts: 0,
        begin: Begin::Newborn,
        order: Order::PerPair,
        disk: Disk::AtOnce,
    };
}
