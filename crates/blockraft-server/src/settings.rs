//! The settings of a node, from the file `blockraft.toml`, environment variables and flags.
//!
//! Every setting has a default, so the file may be empty or missing. A [`Report`] lists all settings. [`Settings`]
//! contains only those that go into `NodeConfig`. It never gets new fields, since applications may list all of its
//! fields in a struct literal.

mod forms;
mod keys;
mod memory;
mod node;
mod raft;
mod report;
mod services;
pub(crate) mod shared;
pub(crate) mod sources;
mod stored_amount;
pub(crate) mod swarm;

pub(crate) use node::INLINE_BYTES_MAX;
pub use node::{Settings, SettingsError};
pub use report::{Report, ReportedSetting, SettingSource};
pub(crate) use services::ServiceSettings;

#[cfg(test)]
mod tests;
