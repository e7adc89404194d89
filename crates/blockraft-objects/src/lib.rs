//! The seam to an object store: put, ranged get, list and delete.
//!
//! Floor 0. Backups are written through [`ObjectStore`]. [`MemoryObjects`] and [`FaultyObjects`] serve tests, and
//! [`suite`] checks an implementation.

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
