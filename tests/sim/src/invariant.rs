//! The invariants that every run is checked against.

use thiserror::Error;

use crate::time::Time;

/// An invariant of every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// At most one leader in a term (Raft paper, election safety).
    OneLeaderPerTerm,
    /// Entries of equal term and index are equal, and so are the logs before them (log matching).
    LogMatching,
    /// A leader holds every entry that was committed in an earlier term (leader completeness).
    LeaderCompleteness,
    /// All members apply the same entry at an index, for ever (state machine safety).
    StateMachineSafety,
    /// Terms only grow and votes don't change, across restarts too.
    DurableVotes,
    /// No message promises state that a power cut could take back.
    PromisesAreDurable,
    /// An entry is applied only while a majority holds it durably.
    CommitQuorum,
    /// A member finds exactly its durable state after a start.
    Recovery,
    /// No entry in a log without its payload in the store.
    PayloadFirst,
    /// No block is removed while the log or the catalog needs it.
    ReclaimOnlyDead,
    /// Every queue stays within its limit.
    Bounds,
    /// A command acknowledged as written is at the given position, once, with the given outcome.
    WritesAreTrue,
    /// A write whose response is "not proposed" never happens.
    NotProposedNeverHappens,
    /// A command is carried out at most once: in a session regardless of retries, and never after the session has
    /// expired.
    AtMostOnce,
    /// Reads reflect earlier acknowledged writes, as far as the requested consistency promises.
    ReadsAreTrue,
    /// Only the requested bytes are served.
    RightBytes,
    /// A healed quorum makes progress in bounded time.
    Progress,
    /// Healed nodes come to the same state.
    Convergence,
    /// No block that was acknowledged and not deleted is lost.
    NothingLost,
    /// Everything below a complete gradual pin is present, and held by the pin.
    CompletePinHoldsAll,
    /// A gradual pin holds nothing after the last step of its release.
    ReleasedPinHoldsNothing,
    /// No code panics.
    NoPanic,
    /// A member can start again from its own disks.
    Starts,
    /// A node with rolled-back disks sends no consensus messages, however often it is started; nor does an old copy of
    /// a node. Its peers keep the high-water marks that prove the rollback.
    BehindItsPastIsSilent,
    /// No member sees proof of damage or wrong behaviour, in itself or in others.
    NoAlarm,
    /// An acknowledged pin stays complete until a client's request removes or replaces it afterwards.
    AcknowledgedPinStays,
    /// Every committed block is at its location in a pack, or on the members.
    RowsHaveBytes,
    /// No key of the bucket is written with two contents.
    KeysAreUsedOnce,
    /// The published checkpoints and the newest manifest have all their chunks and blocks.
    CheckpointsAreComplete,
    /// The group deletes no object that a node wrote after its forced recovery, or that a cluster needs after taking
    /// over the group's prefix. A cluster that starts from old disks deletes nothing, and refuses writes.
    HistoriesKeepApart,
    /// A purge leaves neither a deleted block nor an object without a record.
    PurgeErases,
    /// A cold read calls a pack damaged only if it is.
    IntactPacksAreRead,
    /// After a graceful shutdown of all members, the bucket has every acknowledged write.
    ShutdownSavesWrites,
    /// The MFS root has a complete pin.
    MfsIsPinned,
    /// MFS has each acknowledged change once, and later requests see it.
    MfsKeepsChanges,
    /// A garbage collection takes no block of an incomplete pin that could continue.
    GcSparesPins,
    /// Without faults and clients, the keeper finishes all work on pins, and garbage is deleted.
    KeeperFinishes,
    /// A catalog's holds and totals follow from its pins, links and rows.
    HoldsRecount,
    /// A pin's owner, phase and expiry, and a reference's versions, change only by commands that may change them.
    PinsKeepTerms,
    /// No pin expires before the true time, unless the clocks of a quorum are ahead.
    NoEarlyExpiry,
    /// An owner's usage equals a recount, and never grows beyond the quota.
    UsageIsTrue,
    /// A search and its count give the pins that a scan finds.
    IndexEqualsScan,
    /// A setting reads as the whole value of one committed change.
    SettingsAreWhole,
    /// A request waits until the settings that its node has applied are in force.
    SettingsAreInForce,
    /// A node that has heard of its removal acknowledges no new write, even after a restart, until its fence is lifted.
    RemovedAcknowledgesNothing,
    /// Stopping a member that `can-stop` allowed leaves every block readable and writes possible.
    AllowedStopIsSafe,
    /// The clone of a connected member exits, and the member keeps working.
    CloneExits,
    /// An upload that fits in its owner's quota isn't refused, whatever other owners do.
    UploadWithinQuotaIsAccepted,
}

/// An invariant was broken.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{invariant:?} is broken at {at}: {what}")]
pub struct Violation {
    /// The broken invariant.
    pub invariant: Invariant,
    /// When.
    pub at: Time,
    /// How.
    pub what: String,
}

/// The result of a checker: `Ok`, or the broken invariant with a description.
pub(crate) type Verdict = Result<(), (Invariant, String)>;

/// Reports a violation of `invariant` unless `holds`.
pub(crate) fn demand(holds: bool, invariant: Invariant, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err((invariant, what())) }
}
