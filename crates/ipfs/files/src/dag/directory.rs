//! UnixFS directories: entries in, blocks out, sharded above a size.

mod builder;
mod edit;
mod index;
mod reader;

pub use builder::{BuildDirectoryError, BuiltNode, DirectoryBuilder, symlink, symlink_with};
pub use edit::{DirectoryEdit, EditDirectoryError};
#[doc(hidden)]
pub use index::{DirectoryIndex, DirectoryNode, LinkTarget};
pub use reader::{Listing, Lookup, ReadDirectoryError};
