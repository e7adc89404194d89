//! Encrypts the objects of a blockraft object store in the [age](https://age-encryption.org/v1) format.
//!
//! [`EncryptedObjects`] wraps any object store, and the `age` command decrypts each object that it stores. The `age`
//! crate does all the cryptography. Requests need a Tokio runtime, on whose blocking pool the contents are encrypted
//! and decrypted.
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_objects::MemoryObjectStore;
//! use blockraft_objects_age::{EncryptedObjects, EncryptionKey};
//!
//! let store = EncryptedObjects::new(Arc::new(MemoryObjectStore::new()), EncryptionKey::generate());
//! ```
//!
//! The object `KEY` is stored as `KEY.age`. An extra header stanza, `blockraft-object`, holds the plaintext length (four
//! bytes, big-endian) and `KEY`, so a swapped object is detected. Headers have random lengths, so a listing reads the first
//! KiB of each object. A ranged read fetches only the header and its own chunks of 64 KiB. Damage affects the whole chunk,
//! and damage to the header affects the whole object.

mod header;
mod key;
mod payload;
mod store;

pub use key::{EncryptionKey, InvalidKey};
pub use store::{EncryptedObjects, SUFFIX};

#[cfg(test)]
mod tests;
