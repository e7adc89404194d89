//! The commit of changes to the mutable folders, as a state machine without I/O.
//!
//! The caller has read the root, and has applied the changes in memory. What each change has seen there, also a refusal,
//! counts only after [`CommitAnswer::Done`]. An error of a step ends the course: after an unknown outcome, the changes must
//! not be applied again.

use blockraft_catalog::{FoldersCommit, GraphOutcome, RequestCommand, Target};

/// The progress of one attempt to move the root.
#[derive(Clone, Debug)]
pub struct FoldersCourse {
    commit: FoldersCommit,
    way: Way,
    is_repeated: bool,
}

/// How the new root gets its pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Way {
    /// In the command that moves the root. For few new blocks, in a cluster that knows the command. Needs no import.
    OneCommand,
    /// Beforehand, in any number of steps. The caller has put the blocks inside an import.
    PinFirst,
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Read the root with a new read index, and call [`confirmed`](FoldersCourse::confirmed).
    Confirm,
    /// Give the root a complete pin of the folders, and call [`pinned`](FoldersCourse::pinned).
    Pin(Target),
    /// Carry the command out in a new turn, behind the puts of the new blocks. Once all are settled, call
    /// [`committed`](FoldersCourse::committed).
    Commit(RequestCommand),
    /// The attempt is finished.
    Answer(CommitAnswer),
}

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitAnswer {
    /// The changes have taken effect.
    Done {
        /// Whether the pin of the former root may need further steps of its release.
        is_releasing: bool,
    },
    /// No effect: apply the changes to the latest root.
    Raced,
    /// No effect: one command can't pin the root. Try each change alone, with [`Way::PinFirst`].
    Unpinned,
    /// The outcome is that of another command, so the effect is unknown.
    Foreign,
}

impl FoldersCourse {
    /// Begins an attempt.
    #[must_use]
    pub fn begin(commit: FoldersCommit, way: Way) -> (Self, Step) {
        let course = Self { commit, way, is_repeated: false };
        let step = match way {
            // A change may have joined after the root was read.
            _ if course.commit.expected.as_ref() == Some(&course.commit.root) => Step::Confirm,
            Way::OneCommand => course.one_command(),
            Way::PinFirst => Step::Pin(course.commit.root.clone()),
        };
        (course, step)
    }

    /// Reports the present root.
    #[must_use]
    pub fn confirmed(&self, root: Option<&Target>) -> Step {
        let is_latest = root == self.commit.expected.as_ref();
        Step::Answer(if is_latest { CommitAnswer::Done { is_releasing: false } } else { CommitAnswer::Raced })
    }

    /// Reports that the pin is complete.
    #[must_use]
    pub fn pinned(&self) -> Step {
        Step::Commit(RequestCommand::ChangeReference(self.commit.change()))
    }

    /// Reports the outcome of the command.
    pub fn committed(&mut self, outcome: GraphOutcome) -> Step {
        Step::Answer(match (outcome, self.way) {
            (GraphOutcome::ReferenceMoved, way) => CommitAnswer::Done { is_releasing: way == Way::PinFirst },
            (GraphOutcome::PinReleasing, Way::OneCommand) => CommitAnswer::Done { is_releasing: true },
            // Any node may release a pin of the folders before the reference names its root.
            (GraphOutcome::ReferenceDiffers, _) | (GraphOutcome::PinIncomplete, Way::PinFirst) => CommitAnswer::Raced,
            (GraphOutcome::PinIncomplete, Way::OneCommand) if self.is_repeated => CommitAnswer::Unpinned,
            (GraphOutcome::PinIncomplete, Way::OneCommand) => {
                // The command may have overtaken a put.
                self.is_repeated = true;
                return self.one_command();
            }
            _ => CommitAnswer::Foreign,
        })
    }

    fn one_command(&self) -> Step {
        Step::Commit(RequestCommand::CommitFolders(Box::new(self.commit.clone())))
    }
}
