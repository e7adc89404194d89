//! Named references, and the MFS root.

pub mod inline_record;
pub mod reference;
pub mod reference_reader;
pub mod settings_records;

pub(crate) mod mfs;
pub(crate) mod reserved;

mod mfs_reader;
mod mfs_rules;
