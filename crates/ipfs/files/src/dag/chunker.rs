//! Chunkers, which decide where a file is split into leaf blocks.

mod buzhash;
mod cutter;
mod rabin;

pub(crate) use cutter::ChunkSplitter;
pub use cutter::Chunker;
pub use rabin::RabinParameters;
