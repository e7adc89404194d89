//! The seam to an object store: put, ranged get, list and delete.

mod error;
mod store;

pub use error::{ErrorKind, ObjectError};
pub use store::{ObjectInfo, ObjectStore};
