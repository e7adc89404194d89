//! A violated invariant, and its probable cause.

use core::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A violated invariant. `Debug` and `Display` both give the finding, its probable cause, and the seed.
#[derive(Clone)]
pub struct Failure {
    pub(crate) seed: u64,
    pub(crate) violation: InvariantViolation,
}

impl Failure {
    /// Returns the seed that reproduces the failed run.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, violation: InvariantViolation { invariant, finding } } = self;
        write!(
            f,
            "seed {seed}: {finding}\nProbable cause: {}.\nRepeat the run with `.seeds([{seed}])`.",
            invariant.cause()
        )
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for Failure {}

#[derive(Clone, Debug)]
pub(crate) struct InvariantViolation {
    pub(crate) invariant: Invariant,
    pub(crate) finding: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Invariant {
    Deterministic,
    Batches,
    Completes,
    Restores,
    RestoresLocal,
    Encodes,
    Versions,
    Commits,
    SeesOwnWrites,
    Atomic,
    Syncs,
    Loads,
    StoresRestored,
    Frozen,
    NeverPanics,
    SameOrder,
    Once,
    Linearizable,
    Runs,
    Recovers,
    Isolates,
    Prefers,
}

impl Invariant {
    pub(crate) fn broken(self, finding: impl fmt::Display) -> InvariantViolation {
        InvariantViolation { invariant: self, finding: finding.to_string() }
    }

    /// Runs `work`, and reports a panic in it as a violation of the invariant `self`.
    pub(crate) fn catching<T>(
        self,
        work: impl FnOnce() -> Result<T, InvariantViolation>,
    ) -> Result<T, InvariantViolation> {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            Err(self.broken(format_args!("panic: {}", text.unwrap_or("no message"))))
        })
    }

    /// Runs `work`, and reports any failure as a violation of this invariant, described by `situation`. The same work
    /// is known to succeed outside that situation.
    pub(crate) fn blamed<T>(
        self,
        situation: &str,
        work: impl FnOnce() -> Result<T, InvariantViolation>,
    ) -> Result<T, InvariantViolation> {
        self.catching(work).map_err(|violation| self.broken(format_args!("{situation}, {}", violation.finding)))
    }

    const fn cause(self) -> &'static str {
        match self {
            Self::Deterministic => {
                "`apply` or the first state depends on the order of a hash map, a clock, randomness or shared data. The \
                 seed controls none of these"
            }
            Self::Batches => {
                "the result of `apply_batch` depends on where a batch ends, which differs between members. Each command \
                 must see the effects of all earlier commands"
            }
            Self::Completes => {
                "`apply_batch` must take every command and return one reply for each. It may fail only if its storage \
                 fails, and must refuse a wrong command with a reply"
            }
            Self::RestoresLocal => "`local_snapshot` omits a part of the state, or `restore` can't read its format",
            Self::Restores => {
                "`snapshot` omits a part of the state, or `restore` doesn't read all of it or keeps a part of the old state"
            }
            Self::Encodes => {
                "the command is too large, or uses serde's `tag`, `untagged`, `flatten` or `skip_serializing_if`"
            }
            Self::Versions => "`app_version` wasn't raised together with `command_version`",
            Self::Commits => {
                "the `Database` doesn't store the position. `commit` must also do so after `restore`, and when no command \
                 has opened a transaction"
            }
            Self::SeesOwnWrites => {
                "`apply` doesn't see the earlier writes of its open transaction. Several commands share one `commit`"
            }
            Self::Atomic => {
                "`apply` writes outside the transaction that `commit` ends, so a restart applies commands twice"
            }
            Self::Syncs => "`Database::sync` fails, or `commit` and `sync` don't store the position durably",
            Self::Loads => {
                "state in memory, such as a cached counter, isn't stored by `commit` or isn't loaded at the start"
            }
            Self::StoresRestored => {
                "`restore` keeps a part of the state only in memory, or can't be repeated after a crash"
            }
            Self::Frozen => {
                "`snapshot` doesn't freeze the state. Clone it or begin a read transaction before `snapshot` returns"
            }
            Self::NeverPanics => {
                "a bug in the application or its test. `apply` must refuse a wrong command with a reply"
            }
            Self::SameOrder
            | Self::Once
            | Self::Linearizable
            | Self::Runs
            | Self::Recovers
            | Self::Isolates
            | Self::Prefers => "a bug in blockraft. Please report it with this text",
        }
    }
}
