//! S3 buckets and local folders behind blockraft's seam to an object store.
//!
//! Floor 2, and the only user of the crate `object_store`. A [`Target`] names a store and opens it. A bucket needs an
//! endpoint, and keys or a role, in [`S3Settings`]: no default leads to AWS or to a metadata service.
//!
//! Requests need a Tokio runtime with I/O and timers. A put into a bucket hashes its bytes on the calling task.
//!
//! ```
//! use blockraft_objects_s3::{S3Settings, Target};
//!
//! let settings = S3Settings::new().endpoint("http://127.0.0.1:3900".into()).keys("id", "secret");
//! let store = "s3://backups/cluster-1".parse::<Target>()?.open(&settings)?;
//! # Ok::<(), blockraft_objects::ObjectError>(())
//! ```

mod bucket;
mod connection;
mod failure;
mod folder;
mod keys;
mod objects;
mod options;
mod role;
mod settings;
mod short_body;
mod target;
mod upload;
mod variables;
mod walk;

pub use settings::S3Settings;
pub use target::Target;

#[cfg(test)]
mod tests;
