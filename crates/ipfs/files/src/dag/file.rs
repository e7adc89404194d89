//! UnixFS files: building their blocks from bytes, and reading the bytes back.

mod builder;
mod reader;
mod tree;

pub use builder::{BuiltFile, ChunkBatch, FileBuilder, LeafBatch};
pub use reader::{DEPTH_MAX, FileReader, LINKS_MAX, ReadFileError};
