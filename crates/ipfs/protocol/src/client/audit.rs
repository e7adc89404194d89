//! The catalog audit, which compares the members' catalogs.
//!
//! The order of all variants and fields is part of the wire format. Findings and alarms are stored in references too.

use core::fmt;

use blockraft_types::frames::bounded;
use blockraft_types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

/// What a catalog audit checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CatalogAuditScope {
    /// Compare the catalog digests. While an alarm is active, also check the blocks' holder counts, as with `Holds`.
    Digests,
    /// Compare the catalog digests, and also check each member's holder counts, which protect blocks from GC, against
    /// its pins and links.
    Holds,
    /// Compare only the catalog digests, so that an alarm is cleared even though all members have the same wrong holder
    /// counts.
    AcceptCounts,
}

/// The state of the latest catalog audit, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CatalogAudit {
    /// The log index at which the catalogs are compared; 0 before the first audit.
    pub index: LogIndex,
    /// When the comparison of the catalogs began, in seconds since 1970.
    pub begun: u64,
    /// The finding of each member; empty before the first comparison.
    #[serde(deserialize_with = "bounded::vec::<_, _, MEMBERS_MAX>")]
    pub members: Vec<(NodeId, AuditFinding)>,
    /// The problem that stops garbage collection, found by this comparison or an earlier one.
    pub alarm: Option<CatalogAlarm>,
    /// Whether garbage collection has already been stopped or resumed to match `alarm`. That takes a moment after a
    /// member's report.
    pub is_in_force: bool,
    /// Whether the responding node is currently reading its catalog for an audit.
    pub is_reading: bool,
    /// How many times a counter in the responding node's catalog has underflowed since the node started.
    pub underflows: u64,
}

/// One member's result in a catalog audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AuditFinding {
    /// The member hasn't reported its audit result yet.
    Awaited,
    /// The member has no result, because it skipped the audit's log entry by installing a snapshot, or was restarted.
    Missed,
    /// The member couldn't read its catalog.
    Unreadable,
    /// The member has read its whole catalog.
    Read {
        /// The digest of the catalog.
        digest: [u8; 16],
        /// The number of inconsistencies between the holder counts and the pins and links; `None` if the counts weren't
        /// checked.
        faults: Option<u64>,
    },
}

/// A problem that a catalog audit found. Its `Display` text says how to fix the problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CatalogAlarm {
    /// The catalogs of these members differ from those of the intact members, or of the majority.
    Differs(#[serde(deserialize_with = "bounded::vec::<_, _, MEMBERS_MAX>")] Vec<NodeId>),
    /// The catalogs differ, and there is no way to tell which is right.
    Undecided,
    /// All compared members have the same wrong holder counts.
    Miscounted,
}

impl CatalogAudit {
    /// The number of members that haven't reported a catalog digest.
    #[must_use]
    pub fn uncompared(&self) -> usize {
        self.members.iter().filter(|(_, finding)| !matches!(finding, AuditFinding::Read { .. })).count()
    }
}

impl fmt::Display for CatalogAlarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("garbage collection is stopped: ")?;
        match self {
            Self::Differs(nodes) => {
                let nodes: Vec<_> = nodes.iter().map(|node| format!("node {node}")).collect();
                write!(f, "the catalog of {} differs from the others. {REBUILD}", nodes.join(" and "))
            }
            Self::Undecided => write!(
                f,
                "the members' catalogs differ, and no majority agrees. Start all members, and find the wrong one with \
                 `blockraft scrub --holds`. {REBUILD}"
            ),
            Self::Miscounted => f.write_str(
                "all compared members have the same wrong counts; see `holds_miscounted` in a trace. Save the pinned data \
                 with `blockraft export`; then import it into a new cluster, or resume GC with `blockraft \
                 scrub --accept-counts`",
            ),
        }?;
        f.write_str(match self {
            Self::Differs(_) => {
                ". Until then, nothing is deleted from a bucket, and only the other members make backups, checkpoints \
                 and restore points, once they have passed `blockraft scrub --holds`"
            }
            Self::Undecided | Self::Miscounted => {
                ". Until then, nothing is deleted from a bucket, and no backup, checkpoint or restore point is made"
            }
        })
    }
}

const REBUILD: &str = "Stop that member alone, run `blockraft rebuild-catalog --data DIR` and start it, or \
replace the member; then run `blockraft scrub`";

const MEMBERS_MAX: usize = 1_024;
