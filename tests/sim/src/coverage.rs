//! Situations that a campaign must have met: a run without faults proves nothing.

use blockraft_catalog::{DagCommand, DagOutcome, RequestCommand};

/// Declares every mark with its name in reports.
macro_rules! coverage {
    ($($(#[$doc:meta])* $mark:ident = $name:literal,)+) => {
        /// A situation worth counting.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum CoveragePoint {
            $($(#[$doc])* $mark,)+
        }

        impl CoveragePoint {
            /// All marks.
            pub const ALL: &'static [Self] = &[$(Self::$mark,)+];

            /// The name in reports.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$mark => $name,)+
                }
            }
        }
    };
}

coverage! {
    /// Another leader was elected after the first.
    Reelected = "another leader was elected",
    /// A leader died with uncommitted entries.
    LeaderLostTail = "a leader died with an uncommitted tail",
    /// A follower replaced entries by those of another leader.
    Truncated = "a log was truncated",
    /// The power went after a batch was handed to the disk and before it was durable.
    CutBeforeSync = "the power went before a batch was durable",
    /// The power went after a batch was durable and before its receipt arrived.
    CutAfterSync = "the power went after a batch was durable and before anybody knew",
    /// A power cut interrupted the write of a block.
    CutWhileStoring = "the power went while a block was written",
    /// All nodes were down at once.
    AllDown = "all nodes were down at once",
    /// A restarted member applied entries again.
    Reapplied = "a restarted catalog was behind its log",
    /// An append waited at the gate for a payload.
    GateHeld = "the gate held an append back",
    /// A payload was fetched from a peer.
    Fetched = "a payload was fetched",
    /// A damaged copy was read.
    ReadDamaged = "a damaged copy was read",
    /// A damaged or lost copy became whole again.
    Repaired = "a copy was repaired",
    /// A store had no free space.
    StoreFull = "a store was full",
    /// A full node dropped a block of its log or catalog that a later committed state lacks.
    Shed = "a full node dropped a block for a snapshot",
    /// A put was refused because there was no free space.
    RefusedFull = "a write was refused for want of room",
    /// A log was compacted.
    Compacted = "a log was compacted",
    /// A deleted block's bytes were reclaimed.
    Reclaimed = "bytes were reclaimed",
    /// A block was deleted and put again.
    Reput = "a block was put again after its delete",
    /// A pin covers a DAG.
    Pinned = "a graph was pinned",
    /// A pin was refused because blocks are missing.
    PinIncomplete = "a pin was refused for what is missing",
    /// An unpinned block was collected.
    Collected = "a block was collected",
    /// An open import kept a block.
    HeldByImport = "an import kept a block",
    /// A block was collected although an import was open.
    CollectedBesideImport = "a block was collected beside an open import",
    /// A put renewed a present block for an open import.
    Renewed = "a present block was renewed for an import",
    /// A pin kept a block.
    HeldByPin = "a pin kept a block",
    /// A step left a gradual pin with all its blocks.
    PinCompleted = "a gradual pin was complete",
    /// A gradual pin examined all its wanted DAG nodes without success.
    PinStuck = "a gradual pin waited for blocks or links",
    /// A gradual pin with the same root, mode and name existed.
    PinExisted = "a gradual pin was opened again",
    /// The release of a gradual pin began while the pin held a part of its blocks.
    PinAbandoned = "a gradual pin was released before it was complete",
    /// The last step of a release was done.
    PinReleased = "a gradual pin gave all its blocks back",
    /// A reference moved on the condition that a gradual pin is complete.
    PublishedWithPin = "a complete pin was published",
    /// A reference stayed, since its gradual pin wasn't complete.
    PublishedTooEarly = "a publish was refused for an incomplete pin",
    /// A garbage collection met a block of a gradual pin with steps left.
    HeldByHalfDonePin = "a half-done pin kept a block from a collection",
    /// An installed snapshot had a gradual pin with blocks, and with steps left.
    InstalledAmidPin = "a snapshot carried a half-done pin",
    /// The power went while the node's catalog had a gradual pin with blocks, and with steps left.
    CutAmidPin = "the power went while a pin was half done",
    /// A client moved a reference.
    ReferenceMoved = "a reference was moved",
    /// A change was refused, since the reference was not as expected.
    ReferenceDiffers = "a reference was not as expected",
    /// A command ended an import and moved a reference.
    Published = "an import ended with a reference to its root",
    /// An import had expired.
    ImportExpired = "an import had expired",
    /// A block rode in the log.
    Inlined = "a block rode in the log",
    /// Applying waited for capacity for inlined bodies.
    InlineWaited = "applying waited for the store",
    /// Commands of several clients shared an entry.
    SharedEntry = "commands of several clients shared an entry",
    /// A forwarded command was committed by the leader.
    Forwarded = "a command was forwarded and committed",
    /// A follower's own statement completed the quorum for its read index.
    ReadWithoutRound = "a follower got a read index without a round",
    /// A forward was refused because its term had ended.
    OtherTerm = "a forward was refused in another term",
    /// A client doesn't know the outcome of a write.
    Unknown = "an outcome was unknown",
    /// A repeated command got its response from the session table.
    RespondedFromTable = "a retry was answered from the table of sessions",
    /// A repeated command got its outcome from a snapshot.
    SessionCarried = "a session went on behind a snapshot that carried it",
    /// A client was told that the session has expired.
    SessionExpired = "an expired session was refused",
    /// A proposal was overwritten by another leader's entry.
    Overwritten = "an accepted proposal was overwritten",
    /// A read was served on a proof of freshness.
    ServedFresh = "a read was served by a fresh replica",
    /// A proof of freshness expired while the copy was read.
    Doubted = "a proof of freshness gave way during a read",
    /// The log continued between the pages of a listing.
    ListedAmidChanges = "a listing went over several pages while the log went on",
    /// A block of a batch was deleted and reclaimed before it was read.
    BatchLacked = "a block went while it was read in a batch",
    /// A batch was looked up again after its blocks were read.
    BatchLookedAgain = "a batch was looked up once more before its answer",
    /// A linearizable read found a block absent.
    ReadAbsent = "a read found a block absent",
    /// A leader told its successor to campaign immediately.
    Transferred = "a successor was told to campaign",
    /// A leader stepped down after it reached no quorum or committed nothing.
    SteppedDown = "a leader stepped down by itself",
    /// A persist took longer than an election timeout.
    PersistStalled = "a log stood still for an election timeout",
    /// Entries for a slow follower were read back from the log.
    RangeRead = "entries were read back for a follower",
    /// A response to a request from an earlier boot arrived.
    StaleTicket = "an answer to an earlier life came",
    /// A node was paused for longer than an election timeout.
    PausedLong = "a node stood still for an election timeout",
    /// A follower lacked entries that its leader had compacted.
    NeededSnapshot = "a follower needed a snapshot",
    /// A snapshot replaced a log.
    Installed = "a snapshot was installed",
    /// A restart completed an installation interrupted by a power cut.
    InstalledAtStart = "an installation was ended at a start",
    /// A learner was added.
    LearnerAdded = "a learner was taken in",
    /// A configuration with other voters came into force.
    VotersChanged = "the voters changed",
    /// A leader committed a joint configuration without itself among the new voters.
    LeaderRemoved = "a leader brought its own removal about",
    /// A leader was elected under a joint configuration.
    JointElection = "a leader was elected by two configurations",
    /// A follower dropped a configuration for another leader's entries.
    ChangeDropped = "a configuration was truncated",
    /// A change of members was reverted.
    ChangeReverted = "a change of members was given up",
    /// A node found at its start that it had been removed.
    Retired = "a removed node refused to start",
    /// A member's disks were lost.
    Wiped = "a member lost its disks for ever",
    /// A node with rolled-back disks detected the rollback before it took part.
    BehindAtStart = "a node behind its own past didn't start",
    /// A node with rolled-back disks detected the rollback later, from a peer.
    BehindLater = "a node that ran heard late that it was behind its own past",
    /// A supervisor restarted a node with a recorded rollback.
    RefusedAgain = "a node behind its own past was started again and refused",
    /// A process started from an old copy of a running node's disks was refused.
    CopyRefused = "a copy of a node's disks was refused beside the node",
    /// A node with empty disks was refused under its old id.
    ReturnedEmpty = "a wiped node was refused under its old id",
    /// A node with rolled-back disks restarted together with the peers that remember its past.
    RememberedOverRestart = "all nodes restarted, one of them with its disks gone back in time",
    /// A log lost synced entries at its end.
    LostTail = "a log lost its end",
    /// A log with a lost tail held all promised entries again.
    Recovered = "a log that had lost its end was made good",
    /// The catalog was ahead of the rest of a log.
    AppliedBeyondLog = "what was left of a log ended before what was applied",
    /// The power went again before a lost tail was recovered.
    CutAmidRecovery = "the power went before a lost end was made good",
    /// A group was bootstrapped and committed entries without one of its initial members.
    BornWithout = "a founder came when the group had committed without it",
    /// A node led itself alone after a forced recovery while the other members committed entries.
    WentOnAlone = "a node went on alone beside a majority that lived",
    /// A majority continued while all other nodes were down.
    QuorumAlone = "a quorum went on alone",
    /// A request failed for missing blocks, and its incomplete pin was released.
    FailedRequestReleased = "a failed request released its pin",
    /// A failed request was so slow that its pin was complete, and acknowledged to a client.
    FailedBesideAcknowledged = "a failed request met an acknowledged pin",
    /// A request removed or replaced an acknowledged pin.
    AcknowledgedPinRemoved = "an acknowledged pin was removed",
    /// A removal took a pin, and left the pin with the other version of the CID.
    OtherCidVersionStayed = "a removal left the pin of the other spelling",
    /// A request command was committed again in a later term.
    RequestRepeated = "a request command was repeated in a later term",
    /// A request for a pin was committed again after the release of its pin.
    RepeatedAfterRelease = "a repeated request found its pin gone",
    /// A write waited for its round.
    WaitedForRound = "a write waited for its round",
    /// A block that could ride in the log was spread because of the load.
    Diverted = "the load kept a small block out of the log",
    /// The leader held a commit notice back.
    NoticeHeld = "a commit notice was held back",
    /// The report of an applied entry reached the data plane more than a tick late.
    AppliedNoticedLate = "the data plane learned late of an applied entry",
    /// A deposed leader forwarded a command of its bucket tasks to its successor.
    DeposedChangedBucket = "a deposed leader continued its bucket tasks",
    /// A deposed leader forwarded a command of its keeper to its successor.
    DeposedChangedPin = "a deposed leader continued its pin tasks",
    /// A bucket was attached to a group with blocks.
    AttachedOverBlocks = "a bucket was attached to a group with blocks",
    /// Queued blocks got their locations in a pack.
    Packed = "queued blocks got their places in a pack",
    /// Locations in a sealed pack were refused.
    NodeIndicesRefused = "places in a sealed pack were refused",
    /// A copy was evicted.
    Evicted = "a copy was evicted",
    /// A block was read from its pack.
    ColdRead = "a block was read from its pack",
    /// A snapshot was installed without its packed blocks.
    ThinSnapshot = "a snapshot was installed without its packed blocks",
    /// Blocks moved to another pack.
    Repacked = "blocks moved to another pack",
    /// The blocks of a damaged pack were packed anew.
    PackHealed = "the blocks of a damaged pack were packed anew",
    /// A pack was removed.
    PackRemoved = "a pack was removed",
    /// A pack without a record was deleted.
    OrphanSwept = "a pack without a record was deleted",
    /// A checkpoint was published.
    CheckpointPublished = "a checkpoint was published",
    /// The restore points before an increment expired.
    PointsExpired = "the restore points before an increment expired",
    /// A purge ended.
    Purged = "a purge ended",
    /// A bucket was detached.
    Detached = "a bucket was detached",
    /// A detachment was cancelled.
    DetachmentCancelled = "a detachment was cancelled",
    /// A failed write reached the bucket later.
    WriteLandedLate = "a failed write reached the bucket later",
    /// A takeover removed the group's marker.
    TakenOver = "another cluster took over the folder of the living group",
    /// A takeover restored a catalog with increments.
    TakenOverFromIncrement = "a takeover restored a catalog with increments",
    /// A node stored a checkpoint after its forced recovery.
    ForkWrote = "a node stored a checkpoint after its forced recovery",
    /// All members shut down with a last restore point.
    SavedAtShutdown = "all members shut down with a last restore point",
    /// All members started from old disks.
    StartedFromOldDisks = "all members started from old disks",
    /// A node refused a write after it had heard of its removal.
    RefusedAsRemoved = "a node refused a write after it had heard of its removal",
    /// The old majority acknowledged writes again after its fences were lifted.
    RecoveryUndone = "lifting the fences undid a recovery",
    /// A member was stopped after `can-stop` had allowed it.
    StopAllowed = "a member stopped after can-stop had allowed it",
    /// `can-stop` kept refusing to let a member stop.
    StopRefused = "can-stop kept refusing",
    /// The keeper completed a pin.
    KeeperFilled = "the keeper completed a pin",
    /// The keeper abandoned a pin.
    KeeperAbandoned = "the keeper abandoned a pin",
    /// The keeper ended a release.
    KeeperReleased = "the keeper ended a release",
    /// The keeper finished a replacement.
    KeeperReplaced = "the keeper finished a replacement",
    /// The older command finished a replacement.
    KeeperReplacedEarly = "the older command finished a replacement",
    /// The keeper measured a pin.
    KeeperMeasured = "the keeper measured a pin",
    /// The keeper converted a pin.
    KeeperConverted = "the keeper converted a pin",
    /// The keeper released a leftover MFS pin.
    LeftoverDropped = "the keeper released a leftover pin of the folders",
    /// A request cancelled the replacement of its pin.
    ReplacementCancelled = "a request cancelled the replacement of its pin",
    /// A garbage collection spared the blocks of an incomplete pin.
    SparedForPin = "a collection spared the blocks of an incomplete pin",
    /// A garbage collection paused for a pin.
    GcPaused = "a collection paused for a pin",
    /// The leader raised the catalog alarm.
    CatalogAlarm = "the leader raised the catalog alarm",
    /// One command moved the MFS root.
    MfsCommitted = "one command moved the root of the folders",
    /// The MFS root moved after the steps of its pin.
    MfsPinnedFirst = "the root of the folders moved after the steps of its pin",
    /// An MFS change lost a race.
    MfsRaced = "a change of the folders lost a race",
    /// One command could not pin the MFS root.
    MfsUnpinned = "one command could not pin the root of the folders",
    /// A command exceeded the rights of its owner.
    OwnerRefused = "a command exceeded the rights of its owner",
    /// An upload exceeded a quota.
    UploadOverQuota = "an upload exceeded a quota",
    /// A pin stopped at a quota.
    PinOverQuota = "a pin stopped at a quota",
    /// The keeper swept charges.
    Refunded = "the keeper swept charges",
    /// A pin expired.
    PinExpired = "a pin expired",
    /// A version displaced another.
    VersionDisplaced = "a version displaced another",
    /// A setting was written.
    SettingWritten = "a setting was written",
    /// A change of a setting lost a race.
    SettingOvertaken = "a change of a setting lost a race",
    /// A node was killed during an owner's upload that had stored blocks.
    KilledAmidUpload = "a node was killed during a charged upload",
    /// A node shut down during an owner's upload that had stored blocks.
    ShutDownAmidUpload = "a node shut down during a charged upload",
    /// A quota refused an upload that had stored blocks.
    RefusedAmidUpload = "a quota refused the rest of an upload",
    /// An upload succeeded although its owner's excess garbage couldn't be deleted.
    UploadedDespiteGarbage = "an upload succeeded while excess garbage had to stay",
    /// An upload made the node delete its owner's garbage.
    OwnerGarbageDeleted = "an owner's garbage was deleted",
}

impl CoveragePoint {
    /// Whether only the [scenario with uploads](crate::fault::Fault::InterruptedUploads) meets the situation.
    #[must_use]
    pub fn needs_uploads(self) -> bool {
        (Self::KilledAmidUpload..=Self::OwnerGarbageDeleted).contains(&self)
    }

    /// Whether only runs with [owners](crate::limits::Limits::owners) meet the situation.
    #[must_use]
    pub fn needs_owners(self) -> bool {
        (Self::OwnerRefused..=Self::SettingOvertaken).contains(&self)
    }

    /// The situation behind a committed command. Commands that users send too count for the keeper once users have stopped.
    pub(crate) fn of_upkeep(command: &DagCommand, outcome: DagOutcome, is_calm: bool) -> Option<Self> {
        Some(match (command, outcome) {
            (_, DagOutcome::PinReleased) if is_calm => Self::KeeperReleased,
            (DagCommand::AdvancePin { .. }, DagOutcome::PinComplete) if is_calm => Self::KeeperFilled,
            (DagCommand::AdvancePin { .. }, DagOutcome::OverQuota) => Self::PinOverQuota,
            (DagCommand::ReleasePin { .. }, DagOutcome::PinReleasing) if is_calm => Self::LeftoverDropped,
            (DagCommand::Request(request), _) => match (request, outcome) {
                (RequestCommand::CommitFolders(_), DagOutcome::ReferenceDiffers) => Self::MfsRaced,
                (RequestCommand::CommitFolders(_), DagOutcome::PinIncomplete) => Self::MfsUnpinned,
                (RequestCommand::CommitFolders(_), DagOutcome::ReferenceMoved) => Self::MfsCommitted,
                (RequestCommand::ChangeReference(change), DagOutcome::ReferenceMoved)
                    if change.name.as_str() == blockraft_catalog::MFS_REFERENCE =>
                {
                    Self::MfsPinnedFirst
                }
                (RequestCommand::ConvertPin(_), DagOutcome::PinComplete) => Self::KeeperConverted,
                (RequestCommand::ReplacePin { .. }, DagOutcome::PinReleasing) => Self::KeeperReplacedEarly,
                (RequestCommand::FinishReplacement { .. }, DagOutcome::PinReleasing) => Self::KeeperReplaced,
                _ if !is_calm => return None,
                (RequestCommand::AbandonPin { .. }, DagOutcome::PinReleasing) => Self::KeeperAbandoned,
                (RequestCommand::SetPinSize { .. }, DagOutcome::PinComplete) => Self::KeeperMeasured,
                _ => return None,
            },
            _ => return None,
        })
    }

    /// The situation of a gradual pin behind the outcome of a command.
    pub(crate) const fn of_pin(command: &DagCommand, outcome: DagOutcome) -> Option<Self> {
        match (command, outcome) {
            (_, DagOutcome::PinComplete) => Some(Self::PinCompleted),
            (_, DagOutcome::PinStuck { .. }) => Some(Self::PinStuck),
            (_, DagOutcome::PinExists { .. }) => Some(Self::PinExisted),
            (_, DagOutcome::PinReleased) => Some(Self::PinReleased),
            (_, DagOutcome::PinIncomplete) => Some(Self::PublishedTooEarly),
            (DagCommand::Publish { pin: Some(_), .. }, DagOutcome::Published) => Some(Self::PublishedWithPin),
            _ => None,
        }
    }
}

/// How often each situation was met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    counts: Vec<u64>,
}

impl Default for Coverage {
    fn default() -> Self {
        Self { counts: vec![0; CoveragePoint::ALL.len()] }
    }
}

impl Coverage {
    /// Meets `mark` once more.
    pub fn meet(&mut self, mark: CoveragePoint) {
        if let Some(count) = self.counts.get_mut(mark as usize) {
            *count += 1;
        }
    }

    /// How often `mark` was met.
    #[must_use]
    pub fn count(&self, mark: CoveragePoint) -> u64 {
        self.counts.get(mark as usize).copied().unwrap_or(0)
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(&other.counts) {
            *count += more;
        }
    }
}
