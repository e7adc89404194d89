//! The mutable folders: the commands below `files`, and `add --to-files`.

pub(crate) mod arguments;
pub(crate) mod change;
pub(crate) mod destination;
pub(crate) mod editor;
pub(crate) mod read;
