//! A forced recovery: an operator declares all other members lost, and lets a node continue alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_driver::forced_recovery::{ForcedRecoveryBatch, ForcedRecoveryPlan};
use blockraft_log::{LogStore, LogWriteBatch};
use blockraft_node_core::member::forced_recovery::{RecoverError, StoppedMember};
use blockraft_types::{NodeId, PersistBatchNumber, PersistTicket};
use futures::FutureExt;

use crate::environment::Environment;
use crate::fault::Fault;
use crate::invariant::Invariant;
use crate::member::{Disks, Member, identity};
use crate::node_index::GROUP;

impl Member {
    /// Cuts the node's power, and lets the node continue alone at its next start, unless the disks forbid a recovery.
    pub(crate) fn force_recovery_alone(&mut self, env: &mut Environment) {
        self.cut_power(env);
        let identity = identity(self.node_index, self.boots);
        let members = env.shadows.configuration(self.node_index).members().map(|(node, _)| node);
        let lost: BTreeSet<NodeId> = members.filter(|node| *node != identity.node).collect();
        let stopped = StoppedMember {
            cluster: identity.cluster,
            node: identity.node,
            incarnation: identity.incarnation,
            group: GROUP,
            genesis: &self.genesis,
            table: Arc::new(self.table.clone()),
        };
        let mut log = self.log.open();
        let recovered = stopped.recover(&mut log, &self.blocks, &lost).now_or_never();
        let found = log.load(GROUP).ok().flatten();
        match (recovered, found) {
            (Some(Ok(ForcedRecoveryPlan::Append(succession))), Some(found)) => {
                let now = env.now;
                env.trace.say(now, format_args!("node {} is to go on alone", self.node_index + 1));
                env.strike(Fault::ForcedRecovery);
                let ForcedRecoveryBatch { hard_state, entry, .. } = *succession;
                let ticket = PersistTicket::new(GROUP, PersistBatchNumber(1));
                let batch = LogWriteBatch {
                    hard_state: Some(hard_state),
                    entries: vec![entry.clone()],
                    ..LogWriteBatch::new(ticket)
                };
                env.fork(self.node_index, found.anchor, (&batch, &entry));
                self.disks = Disks::Alone;
            }
            (
                Some(Ok(ForcedRecoveryPlan::AlreadySo) | Err(RecoverError::Refused(_) | RecoverError::NeverRan { .. })),
                _,
            ) => {}
            (other, _) => {
                let what = format!("node {} can't be made to go on alone: {other:?}", self.node_index + 1);
                env.violation(Invariant::Starts, what);
            }
        }
    }
}
