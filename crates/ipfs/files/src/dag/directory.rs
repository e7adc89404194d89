//! UnixFS directories: building, reading and editing them, with sharding above a size limit.

mod builder;
mod edit;
pub(crate) mod index;
mod reader;

pub use builder::{BuildDirectoryError, BuiltUnixFsNode, DirectoryBuilder, symlink, symlink_with};
pub use edit::{DirectoryEdit, EditDirectoryError};
pub use reader::{DirectoryLookup, Listing, ReadDirectoryError};
