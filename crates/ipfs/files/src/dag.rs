//! IPLD DAGs without I/O: link extraction, UnixFS files and directories, bounded traversal and CAR files.
//!
//! The caller supplies bytes and blocks, and performs the reads and writes that these types request. They therefore
//! work with any store, network and runtime.

pub mod car;
pub mod chunker;
pub mod codec;
pub mod convert;
pub mod dag_cbor;
pub mod dag_jose;
pub mod dag_json;
pub mod dag_pb;
pub mod directory;
pub mod entry;
pub mod file;
pub mod foreign;
pub mod links;
pub mod metadata;
pub mod node;
pub mod path;
pub mod profile;
pub mod step;
mod text;
pub mod unixfs;
pub mod unixfs_options;
pub mod value;
pub mod walk;

mod hamt;
mod protobuf;

#[cfg(test)]
mod tests;
