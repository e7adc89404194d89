//! UnixFS files: bytes in, blocks out, and back.

mod builder;
mod reader;
mod tree;

pub use builder::{BuiltFile, ChunkBatch, FileBuilder, LeafBatch};
pub use reader::{DEPTH_MAX, FileReader, LINKS_MAX, ReadFileError};
