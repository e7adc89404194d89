//! The commit of MFS changes, as a state machine without I/O.
//!
//! The caller has read the root, and has applied the changes in memory. The result of each change, including a refusal,
//! is valid only after [`CommitOutcome::Done`]. An error in a step ends the attempt: after an unknown outcome, the
//! changes must not be applied again.

use blockraft_catalog::{DagOutcome, MfsCommit, ReferenceTarget, RequestCommand};

/// The state of one attempt to replace the MFS root.
#[derive(Clone, Debug)]
pub struct MfsCommitMachine {
    commit: MfsCommit,
    pin_mode: RootPinMode,
    is_repeated: bool,
}

/// How the new root gets its pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RootPinMode {
    /// The command that replaces the root also pins it, so no import is needed. For commits with few new blocks, in a
    /// cluster whose version supports that command.
    OneCommand,
    /// The new root is pinned first, in any number of steps, and then replaces the old one. The caller has put the
    /// blocks inside an import.
    PinFirst,
}

/// What the caller of `MfsCommitMachine` must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MfsCommitStep {
    /// Read the current MFS root with a new read index, and call [`confirmed`](MfsCommitMachine::confirmed).
    Confirm,
    /// Pin the new root's whole DAG with an MFS pin, and call [`pinned`](MfsCommitMachine::pinned).
    Pin(ReferenceTarget),
    /// Execute the command under a new request id, after the puts of the new blocks. Once all of them have an outcome,
    /// call [`committed`](MfsCommitMachine::committed).
    Commit(RequestCommand),
    /// The attempt is finished.
    Respond(CommitOutcome),
}

/// The outcome of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitOutcome {
    /// The changes have taken effect.
    Done {
        /// Whether releasing the pin of the previous root may need more steps.
        is_releasing: bool,
    },
    /// The commit lost a race and had no effect. Apply the changes again to the latest root.
    Raced,
    /// The commit had no effect, because a single command couldn't pin the new root. Try each change alone, with
    /// [`RootPinMode::PinFirst`].
    Unpinned,
    /// The response contained the outcome of a different command, so it is unknown whether the commit took effect.
    Foreign,
}

impl MfsCommitMachine {
    /// Begins an attempt.
    #[must_use]
    pub fn begin(commit: MfsCommit, pin_mode: RootPinMode) -> (Self, MfsCommitStep) {
        let machine = Self { commit, pin_mode, is_repeated: false };
        let step = match pin_mode {
            // The root is unchanged, so there is nothing to write. Still confirm that it is current: a change may have
            // joined this commit after the root was read.
            _ if machine.commit.expected.as_ref() == Some(&machine.commit.root) => MfsCommitStep::Confirm,
            RootPinMode::OneCommand => machine.one_command(),
            RootPinMode::PinFirst => MfsCommitStep::Pin(machine.commit.root.clone()),
        };
        (machine, step)
    }

    /// Reports the current MFS root, as read for the `Confirm` step.
    #[must_use]
    pub fn confirmed(&self, root: Option<&ReferenceTarget>) -> MfsCommitStep {
        let is_latest = root == self.commit.expected.as_ref();
        MfsCommitStep::Respond(if is_latest {
            CommitOutcome::Done { is_releasing: false }
        } else {
            CommitOutcome::Raced
        })
    }

    /// Reports that the pin is complete.
    #[must_use]
    pub fn pinned(&self) -> MfsCommitStep {
        MfsCommitStep::Commit(RequestCommand::ChangeReference(self.commit.change()))
    }

    /// Reports the outcome of the command.
    pub fn committed(&mut self, outcome: DagOutcome) -> MfsCommitStep {
        MfsCommitStep::Respond(match (outcome, self.pin_mode) {
            (DagOutcome::ReferenceMoved, pin_mode) => {
                CommitOutcome::Done { is_releasing: pin_mode == RootPinMode::PinFirst }
            }
            (DagOutcome::PinReleasing, RootPinMode::OneCommand) => CommitOutcome::Done { is_releasing: true },
            // Another commit won the race if the reference has changed. An incomplete pin counts as a lost race too:
            // any node may release an MFS pin as long as the MFS reference doesn't point to its root.
            (DagOutcome::ReferenceDiffers, _) | (DagOutcome::PinIncomplete, RootPinMode::PinFirst) => {
                CommitOutcome::Raced
            }
            (DagOutcome::PinIncomplete, RootPinMode::OneCommand) if self.is_repeated => CommitOutcome::Unpinned,
            (DagOutcome::PinIncomplete, RootPinMode::OneCommand) => {
                // The new root's pin lacks a block. Retry once: the commit command may have been applied before the put
                // of that block.
                self.is_repeated = true;
                return self.one_command();
            }
            _ => CommitOutcome::Foreign,
        })
    }

    fn one_command(&self) -> MfsCommitStep {
        MfsCommitStep::Commit(RequestCommand::CommitFolders(Box::new(self.commit.clone())))
    }
}
