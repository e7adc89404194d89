//! Chunkers: where a file is cut into leaves.

mod buzhash;
mod cutter;
mod rabin;

pub(crate) use cutter::ChunkSplitter;
pub use cutter::Chunker;
pub use rabin::RabinParameters;
