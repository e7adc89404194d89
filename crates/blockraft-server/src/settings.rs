//! The settings of a node: the file `blockraft.toml`, variables and flags.
//!
//! Every setting has a default; a file may be empty or missing. A [`Report`] lists all settings. [`Settings`] has those
//! of the node's configuration, and gets no new fields, since programs may name them all.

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
