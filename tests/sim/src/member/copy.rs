//! A process started from an old copy of a running node's disks, as on the machine of a nightly backup.

use std::sync::Arc;

use blockraft_driver::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_driver::rollback_check::RollbackCheck;
use blockraft_node_core::member::components::{MemberComponents, MemberResources};
use blockraft_node_core::member::start_error::StartError;
use blockraft_types::NodeId;
use futures::FutureExt;

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::invariant::Invariant;
use crate::member::{BackUp, Member, identity};
use crate::node_index::{GROUP, index_of, peer};

impl Member {
    /// The high-water mark of `node`, as last saved.
    pub(crate) fn remembers(&self, node: NodeId) -> Option<HighWaterMark> {
        Some(HighWaterMarks::decode(&self.kept).ok()?.recall(peer(index_of(node), 0)))
    }

    /// Starts a process from the copy of the node's disks.
    ///
    /// All members in `remembered` remember more than the copy holds, so the response of any single member must stop
    /// the process.
    pub(crate) fn start_copy(&self, env: &mut Environment, remembered: &[(NodeId, HighWaterMark)]) {
        let Some(BackUp { own, blocks, log, table }) = &self.back_up else { return };
        // The process works on clones, because the copy may be restored later.
        let blocks = blocks.copy();
        let mut log = log.copy().open();
        let table = table.copy();
        let identity = identity(self.node_index, self.boots + 1);
        let ground = MemberResources {
            identity,
            group: GROUP,
            genesis: &self.genesis,
            exchange: env.parameters.exchange.clone(),
            log: &mut log,
            blocks: &blocks,
            table: Arc::new(table),
            sessions: env.parameters.sessions,
        };
        let assembly = match MemberComponents::build(ground).now_or_never() {
            Some(Ok(assembly)) => assembly,
            // The copy itself records the node's removal.
            Some(Err(StartError::Removed { .. })) => return,
            Some(Err(error)) => {
                let what = format!("a copy of the disks of node {} doesn't start: {error}", self.node_index + 1);
                return env.violation(Invariant::Starts, what);
            }
            None => return env.violation(Invariant::Starts, "a copy waits for something at its start".to_owned()),
        };
        // The start has completed an installation, so the copy holds more than `remembered` was compared with.
        if own.index < assembly.log.anchor.position.index {
            return;
        }
        let members = assembly.log.memberships.last().map_or(&assembly.membership.1, |(_, newest)| newest);
        for (by, past) in remembered {
            let others = members.members().map(|(other, _)| other).filter(|other| *other != identity.node).collect();
            let mut check = RollbackCheck::new(identity.node, HighWaterMark::of_log(&assembly.log), others);
            match check.respond(*by, *past) {
                Err(behind) => {
                    let now = env.now;
                    env.trace.say(now, format_args!("a copy: {behind}"));
                    env.meet(CoveragePoint::CopyRefused);
                }
                Ok(()) => {
                    let what = format!(
                        "a copy of the disks of node {} would talk to node {by} beside it",
                        self.node_index + 1
                    );
                    env.violation(Invariant::BehindItsPastIsSilent, what);
                }
            }
        }
    }
}
