//! Tracks which of the cluster's settings are in force on this node.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::SettingStatus;
use blockraft_types::LogIndex;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::swarm::config::SharingPolicy;

#[derive(Debug, Default)]
pub(crate) struct SettingsState {
    /// The log index as of which the settings are in force; `None` if no task watches the settings.
    pub(crate) in_force: watch::Sender<Option<LogIndex>>,
    /// The log index of the last settings change that was read, and the settings that aren't in force, by the hash of
    /// their key.
    pub(crate) progress: Mutex<Option<(LogIndex, BTreeMap<Multihash, SettingStatus>)>>,
    /// A log index at which the cluster is known to have had no settings.
    pub(crate) none_as_of: Mutex<Option<LogIndex>>,
    /// Whether the node has been without a leader for so long that it has given up waiting for the current settings.
    pub(crate) is_alone: watch::Sender<bool>,
    /// Notified by a request that waits for newer settings.
    pub(crate) is_awaited: Notify,
    pub(crate) sharing: Mutex<Option<SharingPolicy>>,
}
