//! Implements blockraft's object store trait for S3 buckets and local directories.
//!
//! This is the only crate of the workspace that uses `object_store`. A [`Target`] identifies a store and opens it. For
//! a bucket, set an endpoint and either access keys or a role in [`S3Settings`]. The crate never contacts AWS or a
//! metadata service by default.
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
mod directory;
mod failure;
mod keys;
mod listing;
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
