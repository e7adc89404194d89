//! Graphs of IPLD blocks, without I/O: links by codec, UnixFS files and directories, bounded walks, and CAR files.
//!
//! Every type here is a plain value. The caller hands in bytes and blocks, and performs the reads and writes that the value
//! asks for, so a program can use any store, network and runtime.
//!
//! Floor 1, on `blockraft-blocks`.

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
pub mod recipe;
pub mod step;
mod text;
pub mod unixfs;
pub mod value;
pub mod walk;

mod hamt;
mod protobuf;

#[cfg(test)]
mod tests;
