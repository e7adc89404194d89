//! The object store interface: put, ranged get, list and delete.
//!
//! Backups are written through [`ObjectStore`]. [`MemoryObjects`] and [`FaultyObjects`] are for tests, and [`suite`]
//! checks an implementation.

mod error;
mod faulty;
mod memory;
mod store;
pub mod suite;

pub use error::{ErrorKind, ObjectError};
pub use faulty::FaultyObjects;
pub use memory::MemoryObjects;
pub use store::{ObjectInfo, ObjectStore};

#[cfg(test)]
mod tests;
