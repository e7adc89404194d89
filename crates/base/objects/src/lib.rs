//! The object store interface: put, ranged get, list and delete.
//!
//! Backups are written through [`ObjectStore`]. [`MemoryObjectStore`] and [`FaultyObjectStore`] are for tests, and [`suite`]
//! checks an implementation.

mod error;
mod faulty;
mod memory;
mod store;
pub mod suite;

pub use error::{ErrorKind, ObjectError};
pub use faulty::FaultyObjectStore;
pub use memory::MemoryObjectStore;
pub use store::{ObjectInfo, ObjectStore};

#[cfg(test)]
mod tests;
