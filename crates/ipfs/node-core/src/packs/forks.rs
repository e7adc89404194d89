//! Notice objects in a cluster's prefix. They record the state at which an epoch forked from the old history, and
//! whether that epoch has adopted the prefix.
//!
//! All information of a notice is in its key.

use std::collections::BTreeMap;

use crate::packs::manifest;

/// The key of the notice that `epoch` continues the state `id`.
#[must_use]
pub fn fork_key(id: &str, epoch: u32) -> String {
    format!("{FORKS}/{id}-{epoch:08x}")
}

/// Reads the name of a fork notice: the new epoch, and the id of the state that it continues.
#[must_use]
pub fn parse_fork(name: &str) -> Option<(u32, String)> {
    Some((epoch_of(name)?, manifest::parse_id(name.rsplit_once('-')?.0)?))
}

/// For each epoch, the state that it continues. `notices` must be in ascending order.
#[must_use]
pub fn origins(notices: impl DoubleEndedIterator<Item = (u32, String)>) -> BTreeMap<u32, String> {
    // A move to another prefix before the adoption adds a second notice. The earliest one counts.
    let mut origins = BTreeMap::new();
    origins.extend(notices.rev());
    origins
}

/// The key of the notice that `epoch` has adopted the prefix.
#[must_use]
pub fn adoption_key(epoch: u32) -> String {
    format!("{ADOPTIONS}/{epoch:08x}")
}

/// The epoch at the end of the id of a checkpoint or restore point, or of the name of a notice.
#[must_use]
pub fn epoch_of(name: &str) -> Option<u32> {
    u32::from_str_radix(name.rsplit('-').next()?, 16).ok()
}

/// The directory of the fork notices.
pub const FORKS: &str = "forks";

/// The directory of the adoption notices.
pub const ADOPTIONS: &str = "adoptions";
