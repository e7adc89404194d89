//! Paths within a graph: the steps from a root to a name.

mod parse;
mod resolve;

pub use parse::{ContentPath, ParsePathError};
pub use resolve::{PathResolver, ResolveError};
