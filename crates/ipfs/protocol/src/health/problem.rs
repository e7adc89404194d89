//! The problems that a cluster can have, with their priorities and messages.

use core::fmt;

use blockraft_input::size;
use blockraft_types::NodeId;

use crate::client::CatalogAlarm;
use crate::health::names::NodeNames;

/// Something that is wrong with a member or with the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthProblem {
    /// The affected node; `None` for the whole cluster.
    pub node: Option<NodeId>,
    /// Whether the node is a learner.
    pub is_learner: bool,
    /// What is wrong.
    pub kind: ProblemKind,
}

/// The kinds of problems.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    /// No member responds.
    NoMembers,
    /// The voters that respond and may vote aren't a majority.
    TooFewVoters,
    /// A majority responds, but follows no leader.
    NoLeader,
    /// The node is still running although it was removed from the cluster. Contains the voter that reported the
    /// removal, if known.
    Removed(Option<NodeId>),
    /// This cluster has been replaced: another cluster has taken over its bucket, or the bucket contains a newer
    /// history than the cluster's own.
    Replaced,
    /// The node does not respond. Contains the cause, if known.
    Down(Option<String>),
    /// The process at the node's address was started on an empty volume, and is waiting to be admitted. Contains the
    /// address, if known.
    NotAdmitted(Option<String>),
    /// The block store has failed.
    DiskFailed,
    /// The block store has stalled: its writes don't complete.
    DiskStalled,
    /// The node's disk is full. Contains the number of free bytes, if known.
    DiskFull(Option<u64>),
    /// The node has no connection to the listed members, although they are running. Also contains the cause, if known.
    CutOff(Vec<NodeId>, Option<String>),
    /// The node does not follow the current leader. Contains the cause, if known.
    NotFollowing(Option<String>),
    /// The members' catalogs are inconsistent. Contains the audit's alarm, or `None` if only differing block totals
    /// reveal the problem.
    Catalogs(Option<CatalogAlarm>),
    /// These members can't access the bucket.
    BucketFailing(Vec<NodeId>),
    /// This many packs in the bucket are missing or damaged.
    DamagedPacks(u64),
    /// The node has blocks that it can't repair, because no member has sent it a good copy. Contains their number.
    Unrepairable(u64),
    /// The node's clock is this many seconds ahead of the others; negative if it is behind.
    Clock(i64),
    /// The node has lost the last entries of its Raft log.
    LostLogEnd,
    /// The node is far behind. Contains its block count and the cluster's, if known.
    CatchingUp(Option<(u64, u64)>),
    /// The node is looking for missing blocks, or repairing them.
    LacksCopies,
    /// The node reported its status but not its health. Contains the cause.
    HealthUnknown(String),
    /// The bucket retains objects from before a forced recovery or a takeover, until the operator runs
    /// `blockraft bucket adopt`.
    AwaitsAdoption,
}

impl ProblemKind {
    /// Returns the problem's priority. Lower ranks are solved first, because they cause the higher-ranked problems or
    /// prevent their fixes.
    pub(crate) const fn rank(&self) -> u8 {
        match self {
            Self::Removed(Some(_)) => 0,
            Self::NoMembers | Self::TooFewVoters | Self::NoLeader => 1,
            Self::Removed(None) => 2,
            Self::Replaced => 3,
            Self::Down(_) => 4,
            Self::NotAdmitted(_) => 5,
            Self::DiskFailed | Self::DiskStalled | Self::DiskFull(_) => 6,
            Self::CutOff(..) => 7,
            Self::NotFollowing(_) => 8,
            Self::Catalogs(_) => 9,
            Self::BucketFailing(_) | Self::DamagedPacks(_) => 10,
            Self::Unrepairable(_) => 11,
            Self::Clock(_) => 12,
            Self::LostLogEnd | Self::CatchingUp(_) | Self::LacksCopies | Self::HealthUnknown(_) => 13,
            Self::AwaitsAdoption => 14,
        }
    }

    /// Whether the cluster can still rely on a voter with this problem.
    pub(crate) const fn is_harmless_to_quorum(&self) -> bool {
        matches!(self, Self::Clock(_))
    }
}

impl HealthProblem {
    pub(crate) const fn of_cluster(kind: ProblemKind) -> Self {
        Self { node: None, is_learner: false, kind }
    }

    /// Formats the problem as a message, using the members' names.
    #[must_use]
    pub fn describe(&self, names: &NodeNames) -> String {
        let mut text = match self.node {
            Some(node) if self.is_learner => names.learner(node) + " ",
            Some(node) => names.label(node) + " ",
            None => String::new(),
        };
        self.kind.write(&mut text, names).expect("writing to a String can't fail");
        text
    }
}

impl fmt::Display for HealthProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&NodeNames::default()))
    }
}

/// For a node's problem, the text omits the subject, which is the node.
impl fmt::Display for ProblemKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &NodeNames::default())
    }
}

impl ProblemKind {
    fn write(&self, f: &mut impl fmt::Write, names: &NodeNames) -> fmt::Result {
        let listed = |nodes: &[NodeId]| names.list(nodes);
        let because = |cause: &Option<String>| cause.as_ref().map(|cause| format!(" ({cause})")).unwrap_or_default();
        match self {
            Self::NoMembers => f.write_str("no member responds"),
            Self::TooFewVoters => f.write_str("too few voters respond, so writes fail"),
            Self::NoLeader => f.write_str("a majority of the voters responds but has no leader, so writes fail"),
            Self::Removed(None) => f.write_str("was removed from the cluster, but still runs"),
            Self::Removed(Some(by)) => {
                write!(f, "was removed from the cluster according to {}, and refuses writes", names.label(*by))
            }
            Self::Replaced => f.write_str("this cluster was replaced, and accepts no writes"),
            Self::Down(cause) => write!(f, "does not respond{}", because(cause)),
            Self::NotAdmitted(_) => f.write_str("runs on an empty volume, and waits for admission"),
            Self::DiskFailed => f.write_str("cannot write: its block store has failed"),
            Self::DiskStalled => f.write_str("cannot write: its disk has stalled"),
            Self::DiskFull(free) => {
                let free = free.map(|free| format!("{} free, reserve included", size::human(free)));
                write!(f, "cannot write: its disk is full{}", because(&free))
            }
            Self::CutOff(peers, cause) => write!(f, "is not connected to {}{}", listed(peers), because(cause)),
            Self::NotFollowing(cause) => write!(f, "does not follow the current leader{}", because(cause)),
            Self::Catalogs(Some(CatalogAlarm::Differs(nodes))) => {
                write!(f, "the members' catalogs are inconsistent: that of {} differs", listed(nodes))
            }
            Self::Catalogs(_) => f.write_str("the members' catalogs are inconsistent"),
            Self::BucketFailing(nodes) => write!(f, "the bucket needs attention: it fails for {}", listed(nodes)),
            Self::DamagedPacks(packs) => {
                write!(f, "the bucket needs attention: it has {}", counted(*packs, "missing or damaged pack"))
            }
            Self::Unrepairable(blocks) => write!(f, "finds no good copy of {}", counted(*blocks, "block")),
            Self::Clock(ahead) => {
                let direction = if *ahead < 0 { "behind" } else { "ahead of" };
                write!(f, "has a clock that is {} s {direction} the other members'", ahead.unsigned_abs())
            }
            Self::LostLogEnd => f.write_str("lost the end of its log, and does not vote until it has caught up"),
            Self::CatchingUp(blocks) => {
                write!(f, "is catching up{}", because(&blocks.map(|(done, all)| format!("{done} of {all} blocks"))))
            }
            Self::LacksCopies => {
                f.write_str("is not a full copy yet: it is checking for missing blocks, or repairing them")
            }
            Self::HealthUnknown(cause) => write!(f, "did not report its health ({cause})"),
            Self::AwaitsAdoption => f.write_str(
                "the bucket needs attention: it keeps all objects from before a forced recovery or a takeover",
            ),
        }
    }
}

pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
