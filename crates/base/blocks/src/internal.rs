//! For blockraft's other crates and their tests. Any release may change these items.

pub use crate::error_kind::{causes, first_kind};
pub use crate::hooked::{HookedStore, StoreHooks};
