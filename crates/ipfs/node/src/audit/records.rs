//! The references that record a catalog audit, and the verdict that is derived from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::audit::{AUDIT_ALARM, AUDIT_REFERENCES, AUDIT_ROUND};
use blockraft_catalog::{
    CatalogReader, Label, ReadRowError, Reference, ReferenceChange, ReferenceTarget, Table, ValueAtLogPosition,
};
use blockraft_protocol::client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope};
use blockraft_types::{LogIndex, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A snapshot of all audit references.
pub(crate) struct AuditRecords(BTreeMap<String, Reference>);

#[derive(Clone, Copy)]
pub(super) struct AuditRound {
    pub(super) index: LogIndex,
    pub(super) scope: CatalogAuditScope,
    /// When the round began, in seconds since 1970.
    pub(super) begun: u64,
}

impl AuditRecords {
    pub(crate) fn read(rows: &CatalogReader<Arc<dyn Table>>) -> Result<ValueAtLogPosition<Self>, ReadRowError> {
        let ValueAtLogPosition { position, value } = rows.references(AUDIT_REFERENCES, None, LIST_LIMIT_MAX)?;
        let named = value.references.into_iter().map(|(name, reference)| (name.into(), reference));
        Ok(ValueAtLogPosition { position, value: Self(named.collect()) })
    }

    pub(super) fn round(&self) -> Option<AuditRound> {
        let (scope, begun) = self.record(AUDIT_ROUND)?;
        Some(AuditRound { index: self.0.get(AUDIT_ROUND)?.set.index, scope, begun })
    }

    /// Builds the reference change that begins an audit round. During an alarm, the round always includes a recount.
    pub(crate) fn begin(&self, scope: CatalogAuditScope, now: u64) -> ReferenceChange {
        let scope = if scope == CatalogAuditScope::Digests && self.alarm().is_some() {
            CatalogAuditScope::Holds
        } else {
            scope
        };
        self.change(AUDIT_ROUND, Some((scope, now)))
    }

    pub(super) fn report(&self, node: NodeId, round: LogIndex, finding: AuditFinding) -> ReferenceChange {
        self.change(&report_name(node), Some((round, finding)))
    }

    /// Evaluates the latest audit round: collects the members' findings, and derives the alarm that they call for.
    pub(crate) fn audit(&self, members: &[NodeId]) -> CatalogAudit {
        let mut audit = CatalogAudit::default();
        audit.alarm = self.alarm();
        if let Some(AuditRound { index, scope, begun }) = self.round() {
            let finding = |node| match self.record::<(LogIndex, AuditFinding)>(&report_name(node)) {
                Some((round, finding)) if round == index => finding,
                _ => AuditFinding::Awaited,
            };
            audit.index = index;
            audit.begun = begun;
            audit.members = members.iter().map(|node| (*node, finding(*node))).collect();
            // Clear a catalog alarm only if all members were compared in a round that also recounted each block's
            // holders: equal catalog digests don't prove that those counts are right.
            let is_refuted = audit.uncompared() == 0 && scope != CatalogAuditScope::Digests;
            audit.alarm = fault_among(&audit.members).or(self.alarm().filter(|_| !is_refuted));
        }
        audit.is_in_force = audit.alarm == self.alarm();
        audit
    }

    /// Builds the reference change that raises or clears the catalog alarm. The alarm includes the round's log index,
    /// which keeps a delayed change from clearing a later alarm.
    pub(super) fn verdict(&self, audit: &CatalogAudit) -> ReferenceChange {
        self.change(AUDIT_ALARM, audit.alarm.as_ref().map(|alarm| (audit.index, alarm)))
    }

    /// The change that removes the report of a former member.
    pub(super) fn leftover(&self, members: &[NodeId]) -> Option<ReferenceChange> {
        let mut reporters =
            self.0.keys().filter_map(|name| name.strip_prefix(AUDIT_REFERENCES)?.parse().ok().map(NodeId));
        reporters.find(|node| !members.contains(node)).map(|node| self.change(&report_name(node), None::<()>))
    }

    /// Whether the catalog of `node` can be trusted: either there is no alarm, or the alarm lists only other members
    /// and `node` has passed a recount of its blocks' holders since the alarm was raised.
    pub(crate) fn trusts(&self, node: NodeId) -> bool {
        match (self.record::<(LogIndex, _)>(AUDIT_ALARM), self.record::<(LogIndex, _)>(&report_name(node))) {
            (Some((raised, CatalogAlarm::Differs(named))), Some((round, AuditFinding::Read { faults, .. }))) => {
                raised <= round && faults == Some(0) && !named.contains(&node)
            }
            _ => self.alarm().is_none(),
        }
    }

    fn alarm(&self) -> Option<CatalogAlarm> {
        let record = self.0.get(AUDIT_ALARM)?.target.record::<(LogIndex, CatalogAlarm)>();
        Some(record.map_or(CatalogAlarm::Undecided, |(_, alarm)| alarm))
    }

    fn record<R: DeserializeOwned>(&self, name: &str) -> Option<R> {
        self.0.get(name)?.target.record().ok()
    }

    fn change(&self, name: &str, record: Option<impl Serialize>) -> ReferenceChange {
        ReferenceChange {
            name: Label::new(name).expect("the names fit into a label"),
            expected: self.0.get(name).map(|reference| reference.target.clone()),
            target: record
                .map(|record| ReferenceTarget::of_record(&record).expect("the longest record has NAMED_MAX ids")),
        }
    }
}

/// Derives the catalog alarm that the members' findings call for, if any. When the catalog digests differ, a member
/// that passed the recount of its blocks' holders is trusted over a majority that failed it.
pub(super) fn fault_among(members: &[(NodeId, AuditFinding)]) -> Option<CatalogAlarm> {
    let read = members.iter().filter_map(|(node, finding)| match finding {
        AuditFinding::Read { digest, faults } => Some((*node, *digest, faults.unwrap_or(0))),
        _ => None,
    });
    let mut votes = BTreeMap::new();
    for (_, digest, _) in read.clone().filter(|(_, _, faults)| *faults == 0) {
        *votes.entry(digest).or_insert(0) += 1;
    }
    if votes.is_empty() {
        // No member passed the recount of the blocks' holders, so count every member's digest: the majority digest
        // still shows which members' catalogs differ.
        read.clone().for_each(|(_, digest, _)| *votes.entry(digest).or_insert(0) += 1);
        if votes.len() <= 1 {
            return (votes.len() == 1).then_some(CatalogAlarm::Miscounted);
        }
    }
    let Some((right, _)) = votes.iter().find(|(_, count)| votes.len() == 1 || members.len() / 2 < **count) else {
        return Some(CatalogAlarm::Undecided);
    };
    let others: Vec<_> = read.filter(|(_, digest, _)| digest != right).map(|(node, ..)| node).take(NAMED_MAX).collect();
    (!others.is_empty()).then_some(CatalogAlarm::Differs(others))
}

fn report_name(node: NodeId) -> String {
    format!("{AUDIT_REFERENCES}{}", node.0)
}

/// The maximum number of members that an alarm lists. This many node ids of any size fit in a reference's record.
const NAMED_MAX: usize = 10;
