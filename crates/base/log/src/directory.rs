//! Code shared by the log engines: a directory's lock, version record and watermark, and the migration between engines.
//!
//! This module has no stable API. Use `blockraft-log-file` or `blockraft-log-redb`, whose tests also cover it.
//!
//! # Files
//!
//! ```text
//! FORMAT      engine and version; named FORMAT.new until the other files are durable
//! FORMAT.next replaces FORMAT when the version is raised; ignored if a crash leaves it behind
//! migration/  the new log while a migration copies it
//! log.lock    locked while the log is open; Unix also locks the directory, as release 0.7.0 does
//! ```
//!
//! A RocksDB log also has a `FORMAT` file, so each engine refuses the others' directories. No two engines share the
//! name of any other file.

#![expect(
    clippy::disallowed_methods,
    reason = "this module handles the files of logs, and nothing else in the crate uses it"
)]

mod engine;
mod format;
mod locked;
mod migration;
mod volume;
mod watermark;

pub use crate::directory::{
    engine::DirectoryLogEngine,
    format::{OpenDirectoryError, open_format, raise_format},
    locked::{Directory, ReconcileFn},
    migration::open_or_migrate,
    volume::{LogFileHandle, LogFileSystem},
    watermark::{WatermarkSyncMode, WriteCountWatermark},
};
