//! An operator who compares the catalogs. Some reports are replaced by that of a corrupt replica, to raise the alarm.

use blockraft_catalog::audit::{AUDIT_ALARM, AUDIT_REFERENCES};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::{AuditFinding, CatalogAudit, CatalogAuditScope};
use blockraft_types::LogIndex;

use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::node_at;
use crate::oracle::Oracle;
use crate::upkeep::client::Client;

pub(crate) async fn serve(client: Client, corrupts: bool) {
    loop {
        let is_active = client.pause(PAUSE_MILLIS_MAX).await;
        let Ok(audit) = client.node.catalog_audit().await else { continue };
        client.check(check_audit(&audit, corrupts));
        let is_read = audit.members.iter().any(|(_, finding)| matches!(finding, AuditFinding::Read { .. }));
        let is_raised = client.rows.is_suspect().unwrap_or(false);
        if is_raised {
            client.meet(CoveragePoint::CatalogAlarm);
        } else if !is_active || audit.members.iter().any(|(_, finding)| *finding == CORRUPT) {
            continue;
        } else if corrupts && is_read && client.permille(300) {
            corrupt_report(&client, audit.index).await;
            continue;
        }
        if client.permille(300) {
            drop(
                client
                    .node
                    .begin_catalog_audit([CatalogAuditScope::Digests, CatalogAuditScope::Holds][client.below(2)])
                    .await,
            );
        }
    }
}

/// Demands equal and intact catalogs, apart from falsified reports, and no alarm in a run without those.
pub(crate) fn check_audit(audit: &CatalogAudit, corrupts: bool) -> Verdict {
    let mut first = None;
    let are_equal = audit.members.iter().all(|(_, finding)| match *finding {
        CORRUPT => true,
        AuditFinding::Read { digest, faults } => *first.get_or_insert(digest) == digest && faults <= Some(0),
        finding => finding != AuditFinding::Unreadable,
    });
    demand(are_equal && (corrupts || audit.alarm.is_none()), Invariant::NoAlarm, || format!("{audit:?}"))
}

async fn corrupt_report(client: &Client, round: LogIndex) -> Option<()> {
    let name = Label::new(format!("{AUDIT_REFERENCES}{}", node_at(client.boot.node_index).0)).ok()?;
    let expected = Some(client.rows.reference(&name).ok()?.value?.target);
    let target = Some(ReferenceTarget::of_record(&(round, CORRUPT)).ok()?);
    client.node.change_reference(ReferenceChange { name, expected, target }).await.ok().map(drop)
}

/// The deletion of a corrupt report or of the alarm. The report stays until the leader has raised the alarm.
pub(crate) fn unresolved(oracle: &Oracle) -> Option<ReferenceChange> {
    oracle.references.named().iter().find_map(|(name, targets)| {
        let target = &targets.first()?.0;
        let is_due = name.as_str() == AUDIT_ALARM || matches!(target.record(), Ok((LogIndex(_), CORRUPT)));
        is_due.then(|| ReferenceChange { name: name.clone(), expected: Some(target.clone()), target: None })
    })
}

const CORRUPT: AuditFinding = AuditFinding::Read { digest: [0; 16], faults: Some(1) };
const PAUSE_MILLIS_MAX: usize = 6_000;
