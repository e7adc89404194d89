//! Builds directory trees from paths in any order. Names are bytes.

mod added;
mod builder;
mod options;
pub(crate) mod outline;

pub use added::{AddedEntry, AddedTree, EntryKind};
pub use builder::TreeBuilder;
pub use options::TreeOptions;
pub use outline::TreeError;
