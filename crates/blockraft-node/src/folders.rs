//! The cluster's mutable folders: one reference names the root, and a compare-and-swap moves that reference.

pub(crate) mod leftovers;
pub(crate) mod root;
pub(crate) mod turn;
