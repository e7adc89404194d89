//! Checks that concurrent reads and conditional updates of one reference are linearizable.

use anyhow::{Context, Result, ensure};

use crate::cluster::key_value::checker::{self, Operation};

/// Targets are numbers above 0, and no two updates have the same new target.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access {
    pub(crate) invoked: u64,
    pub(crate) returned: u64,
    /// The target that a read returned, or that an update expects because its client has read it.
    pub(crate) target: u64,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Read,
    UpdatedTo(u64),
    /// An update with an unknown outcome.
    MaybeUpdatedTo(u64),
    /// An update that found another target.
    Refused,
}

/// The history begins with an update from 0.
pub(crate) fn check(history: &[Access]) -> Result<()> {
    let mut operations = Vec::new();
    for access @ &Access { invoked, returned, target, kind } in history {
        operations.push(match kind {
            Kind::Read => Operation { invoked, returned, written: None, found: Some(target) },
            Kind::UpdatedTo(new) => Operation { invoked, returned, written: Some(new), found: Some(target) },
            Kind::MaybeUpdatedTo(new) if history.iter().any(|other| other.target == new) => {
                Operation { invoked, returned: u64::MAX, written: Some(new), found: Some(target) }
            }
            // Nobody has seen its target, so the history is valid without it.
            Kind::MaybeUpdatedTo(_) => continue,
            Kind::Refused => {
                let is_rival = |other: &Access| {
                    let is_update = matches!(other.kind, Kind::UpdatedTo(_) | Kind::MaybeUpdatedTo(_));
                    is_update && other.target == target && other.invoked < returned
                };
                ensure!(history.iter().any(is_rival), "no other update explains {access:?}");
                let finds_it_later = |other: &&Access| {
                    matches!(other.kind, Kind::Read | Kind::UpdatedTo(_))
                        && other.target == target
                        && returned < other.invoked
                };
                let later = history.iter().find(finds_it_later);
                ensure!(
                    later.is_none(),
                    "the reference isn't linearizable: {later:?} found the target that {access:?} didn't"
                );
                continue;
            }
        });
    }
    checker::check(&operations).context("the reference isn't linearizable")
}

#[cfg(test)]
mod tests;
