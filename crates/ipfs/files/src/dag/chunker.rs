//! Chunkers: where a file is cut into leaves.

mod buzhash;
mod cutter;
mod rabin;

pub use cutter::Chunker;
pub(crate) use cutter::ChunkSplitter;
pub use rabin::RabinParameters;
