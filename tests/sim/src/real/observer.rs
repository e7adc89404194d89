//! Reports a real node's start, roles and applied entries to the checkers.

use core::ops::Range;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use blockraft_blocks::VouchedBlock;
use blockraft_catalog::{AnyOutcome, OpenImports, Sessions};
use blockraft_driver::status::RoleStatus;
use blockraft_log::PersistedWritePart;
use blockraft_node::Node;
use blockraft_node_core::member::components::MemberComponents;
use blockraft_node_core::member::machine::{CatalogMachine, StateMachineObserver};
use blockraft_types::{Entry, LogIndex, Role, Term};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::block_disk::BlockDisk;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::real::host::Boot;
use crate::real::late_news;
use crate::replica_checks::ReplicaChecks;

/// The state that the simulated parts of one process share.
#[derive(Debug)]
pub(crate) struct Observer {
    pub(crate) boot: Boot,
    pub(crate) blocks: BlockDisk,
    /// Set once the node has read its disks.
    pub(crate) replica: OnceLock<ReplicaChecks>,
    pub(crate) state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) sessions: Sessions,
    pub(crate) imports: OpenImports,
    /// The clients of the open requests.
    pub(super) requests: BTreeMap<u64, usize>,
    /// Set once a disk was told to fail: what a failing write to the log leaves on the disk.
    pub(crate) failure: Option<PersistedWritePart>,
    /// The writes and deletes under way in the block store.
    pub(super) store_writes: usize,
    pub(super) store_fails: bool,
    pub(super) was_full: bool,
    /// See [`ReplicaChecks::lacked`].
    pub(super) lacked: Range<u64>,
    detachment: Option<u64>,
    roles: Option<watch::Receiver<RoleStatus>>,
}

impl Observer {
    /// Checks what the node has found on its disks, and attaches to its state machine.
    pub(super) fn attach(self: &Arc<Self>, assembly: &mut MemberComponents<VouchedBlock>) {
        let node_index = self.boot.node_index;
        let rows = assembly.rows.clone();
        let inline = Arc::clone(&assembly.inline);
        let replica =
            self.replica.get_or_init(|| ReplicaChecks { node_index, rows, blocks: self.blocks.clone(), inline });
        assembly.machine.observe(Arc::clone(self) as _);
        late_news::delay_applied(self.boot.clone(), assembly);
        self.boot.env(|env| {
            assembly.machine.limit_steps(env.steps);
            env.found(node_index, &assembly.log);
            if assembly.rows.state().position.index < assembly.log.last.position.index {
                env.meet(CoveragePoint::Reapplied);
            }
            self.note(&assembly.machine, replica.detachment(env));
        });
    }

    /// Checks each role and configuration of the node, until it stops.
    pub(super) async fn follow(self: Arc<Self>, node: Node) {
        let mut roles = node.roles();
        let mut memberships = node.memberships();
        let node_index = self.boot.node_index;
        self.state.lock().roles = Some(roles.clone());
        let is_recovering = |env: &mut Environment| {
            env.shadows.is_recovering(node_index) && !env.high_water_model.is_rolled_back(node_index)
        };
        if self.boot.env(is_recovering) == Some(true) && node.status().driver.core.lost_tail.is_none() {
            self.recovered();
        }
        let mut was = RoleStatus { role: Role::Follower, term: Term(0), leader: None };
        loop {
            let (role, in_force) = (*roles.borrow_and_update(), memberships.borrow_and_update().clone());
            self.boot.env(|env| {
                env.shadows.announced(in_force.index, &in_force.membership);
                env.change_role(node_index, (was, role), in_force.membership.is_joint());
                env.check_leader(node_index);
            });
            was = role;
            tokio::select! {
                biased;
                Ok(()) = roles.changed() => {}
                Ok(()) = memberships.changed() => {}
                else => return,
            }
        }
    }

    /// Checks a node or log that no longer reports a lost tail.
    pub(super) fn recovered(&self) {
        self.boot.env(|env| {
            env.meet(CoveragePoint::Recovered);
            let verdict = env.shadows.recovered(self.boot.node_index, &env.oracle.links(LogIndex(u64::MAX)));
            env.check(verdict);
        });
    }

    /// Returns the previous `detachment`.
    fn note(&self, machine: &CatalogMachine<VouchedBlock>, detachment: Option<u64>) -> Option<u64> {
        let mut state = self.state.lock();
        state.sessions = machine.sessions().clone();
        state.imports = machine.imports().clone();
        core::mem::replace(&mut state.detachment, detachment)
    }
}

impl StateMachineObserver<VouchedBlock> for Observer {
    fn applied(&self, machine: &CatalogMachine<VouchedBlock>, entries: &[Entry], outputs: &[Vec<AnyOutcome>]) {
        let Some(replica) = self.replica.get() else { return };
        let term = self.state.lock().roles.as_ref().map(|roles| roles.borrow().term);
        self.boot.env(|env| {
            let term = term.unwrap_or_else(|| env.shadows.on_disk(replica.node_index).0.term);
            replica.applied(env, term, entries, outputs);
            env.check_leader(replica.node_index);
            let detachment = replica.detachment(env);
            if self.note(machine, detachment) != detachment && detachment.is_some() {
                replica.check_copies(env, "after a detachment");
            }
        });
    }

    fn installed(&self, machine: &CatalogMachine<VouchedBlock>) {
        let Some(replica) = self.replica.get() else { return };
        self.boot.env(|env| {
            replica.installed(env);
            self.note(machine, replica.detachment(env));
        });
    }
}
