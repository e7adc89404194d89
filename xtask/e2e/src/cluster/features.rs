//! The features that a run can combine. A further feature takes one file, and its place in [`ALL`].

mod backups;
mod blocks;
mod bucket;
mod eviction;
mod gc;
mod mfs;
mod owners;
mod pin_requests;
mod pins;
mod references;
mod settings;
mod tokens;

use crate::cluster::model::run_state::Feature;

/// In the order of their preparation.
pub(crate) const ALL: &[&Feature] = &[
    &blocks::FEATURE,
    &pins::FEATURE,
    &pin_requests::FEATURE,
    &references::FEATURE,
    &mfs::FEATURE,
    &tokens::FEATURE,
    &owners::FEATURE,
    &bucket::FEATURE,
    &eviction::FEATURE,
    &backups::FEATURE,
    &gc::FEATURE,
    &settings::FEATURE,
];
