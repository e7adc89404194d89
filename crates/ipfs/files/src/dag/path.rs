//! Content paths: parsing them, and resolving them from a root CID.

mod parse;
mod resolve;

pub use parse::{ContentPath, ParsePathError};
pub use resolve::{PathResolver, ResolveError};
