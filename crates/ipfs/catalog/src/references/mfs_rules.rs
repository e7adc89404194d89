//! Applies an MFS commit in one command: records links, pins the new root, swaps the MFS reference, and releases the
//! old root.

use blockraft_types::Position;

use crate::commands::request_command::NewPin;
use crate::dag::links::DagLinks;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::gradual_pin::HoldMode;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_rules::PinRules;
use crate::references::mfs::MfsCommit;
use crate::storage::consistent_view::ReadRowError;

impl PinRules<'_, '_> {
    /// Applies a [`CommitFolders`](crate::RequestCommand::CommitFolders) command. A new pin gets `new_id`.
    pub(crate) fn commit_mfs(
        &mut self,
        position: Position,
        new_id: PinId,
        commit: MfsCommit,
    ) -> Result<DagOutcome, ReadRowError> {
        let change = commit.change();
        let old = self.gradual.mfs_pin(self.dag, commit.expected.as_ref())?;
        // Try to move the reference before pinning, so that a commit that has lost a race does no further work.
        let mut outcome = self.gradual.move_reference(self.dag, position, change.clone())?;
        if outcome == DagOutcome::PinIncomplete {
            self.pin_mfs(position, new_id, commit)?;
            outcome = self.gradual.move_reference(self.dag, position, change)?;
        }
        if outcome != DagOutcome::ReferenceMoved {
            // The commit failed, so release the pin only if this command created it. An existing pin that it reused
            // belongs to another commit.
            self.gradual.release(self.dag, &new_id)?;
            self.take_steps(&new_id)?;
        } else if let Some(old) = old
            && !self.take_steps(&old)?
        {
            return Ok(DagOutcome::PinReleasing);
        }
        Ok(outcome)
    }

    fn pin_mfs(&mut self, position: Position, new_id: PinId, commit: MfsCommit) -> Result<(), ReadRowError> {
        let Some(root) = PinRoot::of(&commit.root.0) else { return Ok(()) };
        for (parent, links) in commit.links {
            // Ignore links that can't be recorded: the pin then stays incomplete, and the commit fails.
            if let Ok(links) = DagLinks::wide(links) {
                self.dag.link(parent, links)?;
            }
        }
        let plain = NewPin::new(root, PinMode::Recursive, Label::mfs_pin(), Notes::default());
        if let DagOutcome::PinOpened { pin } | DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin } =
            self.add(position, new_id, &NewPin { is_exact: true, ..plain }, HoldMode::Shared)?
        {
            self.take_steps(&pin)?;
        }
        Ok(())
    }

    /// Runs up to `STEPS_MAX` steps of a pin. Returns false if the pin may need more.
    fn take_steps(&mut self, pin: &PinId) -> Result<bool, ReadRowError> {
        for _ in 0..STEPS_MAX {
            if !matches!(self.gradual.advance(self.dag, pin)?, DagOutcome::PinGoesOn { .. }) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The maximum number of pinning steps that an MFS commit runs for the new root's pin, and of release steps for the old
/// root's pin. The number is part of the format: all replicas must run the same steps.
const STEPS_MAX: usize = 3;
