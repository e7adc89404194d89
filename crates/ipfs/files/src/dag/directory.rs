//! UnixFS directories: entries in, blocks out, sharded above a size.

mod builder;
mod edit;
pub(crate) mod index;
mod reader;

pub use builder::{BuildDirectoryError, BuiltNode, DirectoryBuilder, symlink, symlink_with};
pub use edit::{DirectoryEdit, EditDirectoryError};
pub use reader::{DirectoryLookup, Listing, ReadDirectoryError};
