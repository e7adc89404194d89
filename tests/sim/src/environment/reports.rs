//! What nodes report to the checkers: starts, roles, log writes and responses.

use blockraft_blocks::Multihash;
use blockraft_catalog::DagOutcome;
use blockraft_driver::RoleStatus;
use blockraft_log::{LogState, LogWriteBatch};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{LogIndex, Position, Role, Term};

use crate::block_disk::BlockDisk;
use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::{End, Environment};
use crate::history::ReadResponse;
use crate::invariant::Invariant;
use crate::oracle::Presence;
use crate::shadow::{Change, Truncation};
use crate::time::Time;

impl Environment {
    /// Checks the log that a node finds at its start.
    pub(crate) fn found(&mut self, node_index: usize, state: &LogState) {
        let is_rolled_back = self.high_water_model.is_rolled_back(node_index);
        if !is_rolled_back && self.shadows.anchor(node_index) < state.anchor.position.index {
            // The start completed a snapshot installation after a power cut, or the log ended before the applied index.
            let is_recovering = self.shadows.is_recovering(node_index);
            self.meet(if is_recovering { CoveragePoint::AppliedBeyondLog } else { CoveragePoint::InstalledAtStart });
            self.reset(node_index, state.anchor);
            self.durably_reset(node_index, state.anchor);
        }
        if !is_rolled_back {
            let verdict = self.shadows.found(node_index, state, &self.oracle.links(LogIndex(u64::MAX)));
            self.check(verdict);
        }
    }

    pub(crate) fn change_role(&mut self, node_index: usize, (was, role): (RoleStatus, RoleStatus), is_joint: bool) {
        self.trace.say(self.now, format_args!("node {} is {} in term {}", node_index + 1, role.role, role.term));
        if was.role == Role::Leader && role.role != Role::Leader && was.term == role.term {
            self.meet(CoveragePoint::SteppedDown);
        }
        if role.role == Role::Leader && was != role {
            let verdict = self.shadows.leads(node_index, role.term);
            self.check(verdict);
            if role.term > Term(1) {
                self.meet(CoveragePoint::Reelected);
            }
            if is_joint {
                self.meet(CoveragePoint::JointElection);
            }
        }
        if let Some(leading) = self.leading.get_mut(node_index) {
            *leading = (role.role == Role::Leader).then_some(role.term);
        }
        self.trace.take(&[40, node_index as u64, role.term.0, role.role as u64]);
    }

    /// Checks a batch on its way to a node's log.
    pub(crate) fn handed(&mut self, node_index: usize, batch: &LogWriteBatch, blocks: &BlockDisk) -> Option<Change> {
        let last = batch.entries.last().map_or(0, |entry| entry.head.position.index.0);
        self.trace.take(&[41, node_index as u64, batch.ticket.number().0, last]);
        match self.shadows.handed(node_index, batch, |name| blocks.has(name)) {
            Ok((change, truncation)) => {
                if truncation != Truncation::Nothing {
                    self.meet(CoveragePoint::Truncated);
                }
                if truncation == Truncation::DropsMembers {
                    self.meet(CoveragePoint::ChangeDropped);
                }
                Some(change)
            }
            Err((invariant, what)) => {
                self.violation(invariant, what);
                None
            }
        }
    }

    pub(crate) fn durable(&mut self, node_index: usize, change: &Change) {
        let verdict = self.shadows.durable(node_index, change);
        // Rolled-back disks have an earlier term than their shadow.
        if !self.high_water_model.is_rolled_back(node_index) {
            self.check(verdict);
        }
    }

    /// Checks a response about a single block.
    pub(crate) fn check_read(
        &mut self,
        node_index: usize,
        (name, consistency): (Multihash, Consistency),
        (position, presence): (Position, Presence),
        min_index: LogIndex,
    ) {
        match (consistency, presence) {
            (Consistency::Confirmed { .. }, Presence::Present) if position.index < min_index => {
                self.meet(CoveragePoint::ServedFresh);
            }
            (Consistency::Linearizable, Presence::Absent) => self.meet(CoveragePoint::ReadAbsent),
            _ => {}
        }
        let permille = self.parameters.clock_permille.get(node_index).copied().unwrap_or(1_000);
        let lifetime = self.parameters.freshness() * 1_000 / permille + 1;
        let not_before = Time(self.now.0.saturating_sub(lifetime));
        let response = ReadResponse { name, consistency, position, presence, min_index, not_before };
        let verdict = response.check(&self.oracle);
        self.check(verdict);
    }

    pub(crate) fn end_of_write(&mut self, response: Result<CompletedWrite, WriteError>) -> End {
        match response {
            Ok(done) => {
                self.meet_outcome(done.settled.outcome);
                if let Some(DagOutcome::Collected { blocks: 1.., .. }) = done.dag {
                    self.meet(if self.oracle.oldest_import().is_some() {
                        CoveragePoint::CollectedBesideImport
                    } else {
                        CoveragePoint::Collected
                    });
                }
                End::Written(done)
            }
            Err(WriteError::SessionExpired) => {
                self.meet(CoveragePoint::SessionExpired);
                End::Expired
            }
            Err(WriteError::Unknown { reason }) => {
                // The node reports it this way if the leader responds with the outcomes of another entry.
                if reason.starts_with("the leader's response") {
                    self.violation(Invariant::WritesAreTrue, reason.to_owned());
                }
                self.meet(CoveragePoint::Unknown);
                End::Unknown
            }
            Err(WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. }) => {
                self.meet(CoveragePoint::RefusedFull);
                End::NothingHappened
            }
            Err(error @ (WriteError::RequestIdTaken { .. } | WriteError::Refused(_))) => {
                self.violation(Invariant::WritesAreTrue, error.to_string());
                End::NothingHappened
            }
            Err(_) => End::NothingHappened,
        }
    }

    /// Records a response, which later requests must reflect.
    pub(crate) fn ended(&mut self, id: u64, wanted: &ClientOperation, end: End) {
        let position = end.position();
        if let Some(position) = position {
            self.oracle.acknowledge(self.now, position.index);
        }
        self.trace.take(&[43, id, position.map_or(0, |position| position.index.0), end.kind()]);
        self.trace.say(self.now, format_args!("request {id} {wanted:?} ends {end:?}"));
    }
}
