//! The features that a run can combine. A further feature takes one file, and its place in [`ALL`].

mod backups;
mod blocks;
mod bucket;
mod collection;
mod eviction;
mod folders;
mod orders;
mod owners;
mod pins;
mod references;
mod settings;
mod tokens;

use crate::cluster::model::world::Feature;

/// In the order of their preparation.
pub(crate) const ALL: &[&Feature] = &[
    &blocks::FEATURE,
    &pins::FEATURE,
    &orders::FEATURE,
    &references::FEATURE,
    &folders::FEATURE,
    &tokens::FEATURE,
    &owners::FEATURE,
    &bucket::FEATURE,
    &eviction::FEATURE,
    &backups::FEATURE,
    &collection::FEATURE,
    &settings::FEATURE,
];
