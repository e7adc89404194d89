//! The CIDs of other implementations and of the specification.

mod importer;
mod kubo;
mod specification;
