//! Notice objects in a cluster's bucket prefix. A forced recovery starts a new epoch; the notices record the state at
//! which that epoch forked from the old history, and whether it has adopted the objects in the prefix.
//!
//! A notice's key contains all of its information.

use std::collections::BTreeMap;

use crate::packs::manifest;

/// Returns the object key of the notice that `epoch` forked from the state with the id `id`.
#[must_use]
pub fn fork_key(id: &str, epoch: u32) -> String {
    format!("{FORKS}/{id}-{epoch:08x}")
}

/// Reads the name of a fork notice: the new epoch, and the id of the state that it continues.
#[must_use]
pub fn parse_fork(name: &str) -> Option<(u32, String)> {
    Some((epoch_of(name)?, manifest::parse_id(name.rsplit_once('-')?.0)?))
}

/// Maps each epoch to the id of the state that it forked from. `notices` must be in ascending order.
#[must_use]
pub fn origins(notices: impl DoubleEndedIterator<Item = (u32, String)>) -> BTreeMap<u32, String> {
    // Insert in reverse so that an epoch's earliest notice wins. An epoch gets a second notice if the cluster moves to
    // another prefix before adopting it.
    let mut origins = BTreeMap::new();
    origins.extend(notices.rev());
    origins
}

/// The object key of the notice that `epoch` has adopted the objects under the cluster's bucket prefix.
#[must_use]
pub fn adoption_key(epoch: u32) -> String {
    format!("{ADOPTIONS}/{epoch:08x}")
}

/// Parses the epoch from the hexadecimal suffix of a checkpoint id, a restore point id or a notice's name.
#[must_use]
pub fn epoch_of(name: &str) -> Option<u32> {
    u32::from_str_radix(name.rsplit('-').next()?, 16).ok()
}

/// The directory of the fork notices.
pub const FORKS: &str = "forks";

/// The directory of the adoption notices.
pub const ADOPTIONS: &str = "adoptions";
