//! The comparison of the members' catalogs, as a part of `blockraft scrub`.

use std::time::Duration;

use blockraft_client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope, Client, InspectStorageError};
use blockraft_types::NodeId;
use clap::Args;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::commands::status::responses::{QueriedMember, leads};
use crate::output::Output;

#[derive(Debug, Args)]
pub(super) struct CompareCatalogsArguments {
    /// Also check each member's holds (the reference counts that protect pinned blocks) by recomputing them from pins
    /// and links
    #[arg(long, conflicts_with = "node")]
    holds: bool,
    /// Resume garbage collection even though all members have the same wrong reference counts. Pinned blocks may then
    /// be deleted
    #[arg(long, conflicts_with_all = ["node", "holds"])]
    accept_counts: bool,
}

/// The result of a finished catalog comparison.
pub(super) struct CatalogComparisonResult {
    scope: CatalogAuditScope,
    audit: Result<CatalogAudit, InspectStorageError>,
}

impl CompareCatalogsArguments {
    pub(super) async fn compare(&self, client: &Client, members: &[QueriedMember]) -> CatalogComparisonResult {
        let scope = match (self.holds, self.accept_counts) {
            (true, _) => CatalogAuditScope::Holds,
            (false, true) => CatalogAuditScope::AcceptCounts,
            (false, false) => CatalogAuditScope::Digests,
        };
        let mut reached: Vec<_> = members.iter().filter(|(_, status)| status.is_ok()).collect();
        reached.sort_by_key(|(_, status)| !leads(status));
        let reached: Vec<_> = reached.iter().map(|(member, _)| member.node).collect();
        let mut audit = follow(client, &reached, scope).await;
        // If the digests differ, compare again with each member also checking its catalog's internal consistency. The
        // majority's digest may be the wrong one, and a rebuild would then replace the only intact catalog.
        if audit.as_ref().is_ok_and(|audit| has_difference(audit) && !has_recount(audit)) {
            audit = follow(client, &reached, CatalogAuditScope::Holds).await.or(audit);
        }
        CatalogComparisonResult { scope, audit }
    }
}

/// Starts a catalog comparison at the first of `nodes`, and polls until all of them have reported, or none has been
/// reading its catalog for `WAIT_TIMEOUT`.
async fn follow(
    client: &Client,
    nodes: &[NodeId],
    scope: CatalogAuditScope,
) -> Result<CatalogAudit, InspectStorageError> {
    let mut audit = client.begin_catalog_audit(*nodes.first().ok_or(InspectStorageError::UnknownNode)?, scope).await?;
    let awaited = |audit: &CatalogAudit| {
        nodes.iter().filter(|node| audit.members.contains(&(**node, AuditFinding::Awaited))).count()
    };
    let progress = |audit: &CatalogAudit| (audit.index, nodes.len() - awaited(audit), audit.is_in_force);
    let mut worked = Instant::now();
    while (awaited(&audit) > 0 || !audit.is_in_force) && worked.elapsed() < WAIT_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        for told in join_all(nodes.iter().map(|node| client.catalog_audit_of(*node))).await.into_iter().flatten() {
            if told.is_reading {
                worked = Instant::now();
            }
            if progress(&audit) <= progress(&told) {
                audit = told;
            }
        }
    }
    Ok(audit)
}

/// Whether the members reported different catalog digests in this comparison. `audit.alarm` can't tell, since an
/// earlier comparison may have raised it.
fn has_difference(audit: &CatalogAudit) -> bool {
    let mut digests = audit.members.iter().filter_map(|(_, finding)| match finding {
        AuditFinding::Read { digest, .. } => Some(digest),
        _ => None,
    });
    digests.next().is_some_and(|first| digests.any(|other| other != first))
}

fn has_recount(audit: &CatalogAudit) -> bool {
    audit.members.iter().any(|(_, finding)| matches!(finding, AuditFinding::Read { faults: Some(_), .. }))
}

impl CatalogComparisonResult {
    /// Whether everything was checked, and no problem was found.
    pub(super) fn is_intact(&self) -> bool {
        let is_equal = |audit: &CatalogAudit| audit.members.iter().all(|(node, _)| self.state(*node) == EQUAL);
        self.audit.as_ref().is_ok_and(|audit| audit.alarm.is_none() && is_equal(audit))
    }

    pub(super) fn object(&self, node: NodeId) -> Value {
        let index = self.audit.as_ref().ok().map(|audit| audit.index.0);
        let read = self.read(node);
        let (digest, faults) = read.clone().ok().unzip();
        json!({ "state": self.state(node), "index": index, "digest": digest, "faults": faults, "cause": read.err() })
    }

    pub(super) fn report(&self, nodes: &[NodeId], output: &Output) {
        for node in nodes {
            let details = match self.read(*node) {
                Ok((digest, None)) => format!("digest {digest}"),
                Ok((digest, Some(faults))) => format!("digest {digest}, errors in the recount: {faults}"),
                Err(cause) => cause,
            };
            output.remark(format_args!("catalog of node {node}: {} ({details})", self.state(*node)));
        }
        if let Some(alarm) = self.alarm() {
            output.warn(alarm);
            if nodes.iter().any(|node| self.read(*node).is_err()) {
                output.remark("The alarm stays until all members are compared: start or remove those that are down.");
            }
        }
    }

    fn alarm(&self) -> Option<&CatalogAlarm> {
        self.audit.as_ref().ok()?.alarm.as_ref()
    }

    fn state(&self, node: NodeId) -> &'static str {
        match (self.read(node), self.alarm().filter(|_| self.audit.as_ref().is_ok_and(has_difference))) {
            (Err(_), _) => "not compared",
            (_, Some(CatalogAlarm::Differs(nodes))) if nodes.contains(&node) => "differs",
            (Ok((_, Some(1..))), _) => "miscounted",
            (_, Some(CatalogAlarm::Undecided)) => "differs",
            (Ok(_), _) => EQUAL,
        }
    }

    /// Returns a member's catalog digest and its number of inconsistencies, if counted, or the reason why its catalog
    /// wasn't compared.
    fn read(&self, node: NodeId) -> Result<(String, Option<u64>), String> {
        let audit = self.audit.as_ref().map_err(ToString::to_string)?;
        let cause = match audit.members.iter().find(|(member, _)| *member == node).map(|(_, finding)| *finding) {
            Some(AuditFinding::Read { faults: None, .. }) if self.scope == CatalogAuditScope::Holds => {
                "another comparison interrupted the recount; scrub again"
            }
            Some(AuditFinding::Read { digest, faults }) => {
                return Ok((format!("{:032x}", u128::from_be_bytes(digest)), faults));
            }
            Some(AuditFinding::Missed) => "the node was restarted or took a snapshot meanwhile; scrub again",
            Some(AuditFinding::Unreadable) => "the node can't read its catalog; see its log output",
            _ => "the node is down or far behind; scrub again once it has caught up",
        };
        Err(cause.to_owned())
    }
}

const EQUAL: &str = "equal";

/// How long to keep waiting for the members' results while none of them is reading its catalog.
const WAIT_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use blockraft_client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope};
    use blockraft_types::NodeId;

    use super::CatalogComparisonResult;

    /// Builds a comparison in which node 1 is intact and node 2 reports `digest` and `faults`. Returns the state shown
    /// for node 2, and whether the scrub passes.
    fn checked(digest: u8, faults: u64, alarm: Option<CatalogAlarm>) -> (&'static str, bool) {
        let read = |digest, faults| AuditFinding::Read { digest: [digest; 16], faults: Some(faults) };
        let mut audit = CatalogAudit::default();
        (audit.members, audit.alarm) = (vec![(NodeId(1), read(1, 0)), (NodeId(2), read(digest, faults))], alarm);
        let catalogs = CatalogComparisonResult { scope: CatalogAuditScope::Holds, audit: Ok(audit) };
        (catalogs.state(NodeId(2)), catalogs.is_intact())
    }

    #[test]
    fn an_earlier_alarm_blames_no_member_that_is_equal_now() {
        for alarm in [CatalogAlarm::Differs(vec![NodeId(2)]), CatalogAlarm::Undecided] {
            assert_eq!(checked(1, 0, Some(alarm.clone())), ("equal", false));
            assert_eq!(checked(2, 0, Some(alarm)), ("differs", false));
        }
    }

    #[test]
    fn a_failed_recount_fails_the_scrub_also_with_equal_digests() {
        assert_eq!([checked(1, 0, None), checked(1, 1, None)], [("equal", true), ("miscounted", false)]);
    }
}
