//! UnixFS directories: entries in, blocks out, sharded above a size.

mod builder;
mod reader;

pub use builder::{BuildDirectoryError, BuiltNode, DirectoryBuilder, symlink, symlink_with};
pub use reader::{Listing, Lookup, ReadDirectoryError};
