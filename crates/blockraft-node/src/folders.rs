//! The cluster's mutable folders: one reference names the root, and a compare-and-swap moves that reference.

pub(crate) mod group;
pub(crate) mod inbox;
pub(crate) mod root;
pub(crate) mod stage;
pub(crate) mod turn;
