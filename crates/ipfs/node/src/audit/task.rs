//! The catalog audit task: every member reports its finding, and the leader evaluates the reports and begins the
//! periodic rounds.
//!
//! The leader compares digests once per scrub period. It repeats an incomplete comparison within a day, and one that found
//! a problem within an hour. After startup, a node first waits one period, but at least a minute and at most an hour. Each
//! member reads its entire catalog on one thread, without the scrub's rate limit.
//!
//! An audit can also *recount* each block's holders, which protect it from GC. The recount trusts the recorded links,
//! and doesn't verify pin sizes. Until a comparison detects a wrong count, garbage collection uses it, and a backup may
//! copy it. A restored cluster has no alarm until its own first comparison.

use core::error::Error;
use core::time::Duration;
use std::sync::Arc;

use blockraft_protocol::client::{AuditFinding, CatalogAudit, CatalogAuditScope};
use blockraft_types::{NodeId, Role};
use tokio::time::{Instant, timeout};
use tracing::{debug, error, info};

use crate::audit::reading::AuditReadStarter;
use crate::audit::records::AuditRecords;
use crate::node::{Node, NodeState};
use crate::scrub::state::now;
use crate::work_tracker::DiskWorkGuard;

/// Returns the audit task. The node takes part in audit rounds from this call on, until the future or the last handle
/// of the node is dropped.
pub(crate) fn audit(shared: &Arc<NodeState>, work_token: DiskWorkGuard) -> impl Future<Output = ()> + use<> {
    let starter =
        AuditReadStarter { readings: Arc::clone(&shared.readings), rows: shared.reader.rows.clone(), work_token };
    let hook: Arc<dyn Fn() + Send + Sync> = Arc::new(move || starter.begin());
    shared.rows.on_audit(Arc::downgrade(&hook));
    let ended = Arc::clone(&shared.readings.ended);
    let shared = Arc::downgrade(shared);
    async move {
        let _hook = hook;
        let mut pause = IDLE_PAUSE;
        let mut auditor = Auditor { started: Instant::now(), underflows: 0, wants_recount: false, transferred: None };
        loop {
            let _or_time_is_up = timeout(pause, ended.notified()).await;
            let Some(shared) = shared.upgrade() else { return };
            pause = auditor.look(&Node { shared }).await.unwrap_or_else(|error| {
                debug!(%error, "audit_interrupted");
                IDLE_PAUSE
            });
        }
    }
}

struct Auditor {
    started: Instant,
    /// The number of underflows of the catalog's counters at the time of the last logged error.
    underflows: u64,
    wants_recount: bool,
    /// When this leader last tried to transfer its leadership.
    transferred: Option<Instant>,
}

impl Auditor {
    /// Performs the audit work that is due, and returns the time until the next check.
    async fn look(&mut self, node: &Node) -> Result<Duration, Box<dyn Error + Send + Sync>> {
        let shared = &node.shared;
        let own = node.shared.identity.node;
        if self.underflows < shared.rows.underflows() {
            self.underflows = shared.rows.underflows();
            self.wants_recount = true;
            error!(count = self.underflows, "count_underflowed");
        }
        let records = shared.reader.read_aside(AuditRecords::read).await?.value;
        let members = node.audited_members();
        let audit = records.audit(&members);
        if audit.members.contains(&(own, AuditFinding::Awaited))
            // Wait until the log entry that begins the audit round is fully applied: the round's record becomes visible
            // shortly before this member starts reading its catalog.
            && audit.index <= shared.rows.state().position.index
            && let Some(finding) = shared.readings.finding(audit.index)
        {
            let is_stored = node.change_audit(records.report(own, audit.index, finding)).await?;
            return Ok(if is_stored { BUSY_PAUSE } else { IDLE_PAUSE });
        }
        let leads = shared.driver.roles().borrow().role == Role::Leader;
        if leads && !audit.is_in_force && node.change_audit(records.verdict(&audit)).await? {
            match &audit.alarm {
                Some(alarm) => error!(%alarm, "catalogs_suspect"),
                None => info!("catalogs_equal_again"),
            }
        }
        if leads && let Some(leftover) = records.leftover(&members) {
            node.change_audit(leftover).await?;
        }
        self.transferred = self.transferred.filter(|at| leads && at.elapsed() < TRANSFER_PAUSE);
        if leads
            && self.transferred.is_none()
            && !records.trusts(own)
            && let Some(to) = trusted_successor(node, &records)
        {
            info!(%to, "suspect_leader_began_transfer");
            node.transfer_leadership(to);
            self.transferred = Some(Instant::now());
        }
        let (period, scope) = match self.wants_recount {
            true => (Some(Duration::ZERO), CatalogAuditScope::Holds),
            false => (node.scrub_status().policy.period.filter(|_| leads), CatalogAuditScope::Digests),
        };
        let age = Duration::from_secs(now().abs_diff(audit.begun));
        if period.is_some_and(|period| is_due(&audit, period, age, self.started.elapsed()))
            && !shared.readings.is_reading()
            && node.change_audit(records.begin(scope, now())).await?
        {
            self.wants_recount = false;
        }
        Ok(if is_awaited(&audit) && age < MINUTE { BUSY_PAUSE } else { IDLE_PAUSE })
    }
}

/// Finds an up-to-date voter with a trusted catalog to take over the leadership, since only the leader makes snapshots
/// and restore points.
fn trusted_successor(node: &Node, records: &AuditRecords) -> Option<NodeId> {
    let core = node.shared.driver.status().core;
    let silence_max = node.shared.election_ticks_min;
    let is_fit = |id: &NodeId| core.check_successor(*id, core.commit_index, silence_max).is_ok() && records.trusts(*id);
    core.successors(silence_max).into_iter().find(is_fit)
}

/// Whether the next audit round is due. `audit` is the latest round, and `age` is the time since it began.
pub(super) fn is_due(audit: &CatalogAudit, period: Duration, age: Duration, uptime: Duration) -> bool {
    let lacks_recount = audit.members.iter().any(|(_, found)| matches!(found, AuditFinding::Read { faults: None, .. }));
    let rest = match (&audit.alarm, audit.uncompared()) {
        // Wait longer while a report is outstanding: a new round would cancel a slow member's catalog read.
        _ if is_awaited(audit) => period.clamp(HOUR, DAY),
        // There is an alarm, but not every member has recounted its blocks' holders, so start another round soon. The
        // recount may show that the majority is wrong, and should run before an operator rebuilds the intact member.
        (Some(_), 0) if lacks_recount => MINUTE,
        (Some(_), _) => period.min(HOUR),
        (None, 1..) => period.min(DAY),
        (None, 0) => period,
    };
    // Also require a minimum uptime: just after this node starts, the other members may be starting too.
    audit.is_in_force && rest.max(MINUTE) <= age && period.clamp(MINUTE, HOUR) <= uptime
}

fn is_awaited(audit: &CatalogAudit) -> bool {
    audit.members.iter().any(|(_, finding)| *finding == AuditFinding::Awaited)
}

/// The minimum pause between two attempts to transfer the leadership, because writes wait during each attempt.
const TRANSFER_PAUSE: Duration = Duration::from_secs(10);

const IDLE_PAUSE: Duration = Duration::from_secs(1);
const BUSY_PAUSE: Duration = Duration::from_millis(50);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);
