//! Named references, and the root of the mutable folders.

pub mod inline_record;
pub mod reference;
pub mod reference_reader;
pub mod settings_records;

pub(crate) mod folders;
pub(crate) mod reserved;

mod folders_reader;
mod folders_rules;
