//! Applies an MFS commit: links, the new pin, the compare-and-swap and the release, in one command.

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
    /// See [`CommitFolders`](crate::RequestCommand::CommitFolders). A new pin gets `new_id`.
    pub(crate) fn commit_mfs(
        &mut self,
        position: Position,
        new_id: PinId,
        commit: MfsCommit,
    ) -> Result<DagOutcome, ReadRowError> {
        let change = commit.change();
        let old = self.gradual.mfs_pin(self.dag, commit.expected.as_ref())?;
        // Try the move first, so that a commit that has lost a race does no further work.
        let mut outcome = self.gradual.move_reference(self.dag, position, change.clone())?;
        if outcome == DagOutcome::PinIncomplete {
            self.pin_mfs(position, new_id, commit)?;
            outcome = self.gradual.move_reference(self.dag, position, change)?;
        }
        if outcome != DagOutcome::ReferenceMoved {
            // A pin that the command has only joined belongs to another change.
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
            // Links that can't be recorded leave the pin incomplete.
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

    /// Returns false if further steps have work to do.
    fn take_steps(&mut self, pin: &PinId) -> Result<bool, ReadRowError> {
        for _ in 0..STEPS_MAX {
            if !matches!(self.gradual.advance(self.dag, pin)?, DagOutcome::PinGoesOn { .. }) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The maximum number of steps that a commit does for the new pin, and again for the release of the old one. The number
/// is part of the format.
const STEPS_MAX: usize = 3;
