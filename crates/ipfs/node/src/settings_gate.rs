//! Delays responses to unauthenticated clients and unknown peers until the cluster's settings are in force on this
//! node.
//!
//! The settings are stored as references. The server interprets them, and runs the [`SettingsWatch`].

use core::time::Duration;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::{Label, Reference};
use blockraft_protocol::client::SettingStatus;
use blockraft_types::LogIndex;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::swarm::config::SharingPolicy;

#[doc(hidden)]
pub use blockraft_catalog::settings_records::SettingHeadRecord;

/// The handle for the one task that applies the cluster's settings.
#[derive(Debug)]
pub struct SettingsWatch {
    node: Node,
    ticks: Interval,
    /// How long no leader has been known. Counted in ticks instead of elapsed time, so that a pause of the process
    /// doesn't count.
    ticks_without_leader: u32,
}

/// The references of all settings at one moment.
#[derive(Debug)]
#[non_exhaustive]
pub struct SettingsReferences {
    /// The references below [`SETTINGS`]. None is ever deleted.
    pub all: Vec<(Label, Reference)>,
    /// The index of the last log entry that changed a setting.
    pub changed: LogIndex,
    /// The index of the last log entry that was applied when the settings were read.
    pub applied: LogIndex,
}

impl SettingsWatch {
    /// Creates the watch. From now on, [`Node::until_settings_hold`] waits until this watch reports the settings as in
    /// force.
    #[must_use]
    pub fn new(node: Node) -> Self {
        node.shared.settings.in_force.send_replace(Some(LogIndex::ZERO));
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { node, ticks, ticks_without_leader: 0 }
    }

    /// Waits until the settings should be checked again.
    pub async fn due(&mut self) {
        let node = &self.node;
        let gate = &self.node.shared.settings;
        tokio::select! {
            biased;
            _ = self.ticks.tick() => {}
            () = gate.is_awaited.notified() => return,
        }
        // Only a node that has applied the entry that added it may stop waiting for a leader and use its last known
        // settings. A newer node may already have a block, but not the later denylist rule for it.
        let is_member = node.memberships().borrow().membership.incarnation(node.shared.identity.node).is_some();
        let counts = is_member && node.current_leader().is_none();
        self.ticks_without_leader = if counts { self.ticks_without_leader.saturating_add(1) } else { 0 };
        gate.is_alone.send_replace(self.ticks_without_leader > ALONE_TICKS);
    }

    /// Reads the references that hold the settings from this node's catalog.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub fn look(&self) -> Result<SettingsReferences, ReadError> {
        self.node.settings_references()
    }

    /// Sets the cluster-wide block sharing policy that [`Node::cluster_sharing`] returns.
    pub fn share(&self, sharing: Option<SharingPolicy>) {
        *self.node.shared.settings.sharing.lock() = sharing;
    }

    /// Sets what [`Node::setting_status`] reports: the settings that aren't in force, as of the change at log index
    /// `read`. If a key appears more than once, its last status wins.
    #[doc(hidden)]
    pub fn report<'a>(&self, read: LogIndex, statuses: impl Iterator<Item = (&'a str, SettingStatus)>) {
        let statuses = statuses.map(|(key, status)| (Multihash::of(HashCode::Sha2_256, key.as_bytes()), status));
        *self.node.shared.settings.progress.lock() = Some((read, statuses.collect()));
    }

    /// Declares that the settings as of log index `index`, or newer ones, are in force on this node.
    pub fn obeyed(&self, index: LogIndex) {
        self.node.shared.settings.in_force.send_replace(Some(index));
    }
}

/// The name prefix of the references that hold the cluster's settings. The setting's key follows.
pub const SETTINGS: &str = blockraft_catalog::settings_records::SETTINGS;

const TICK: Duration = Duration::from_millis(250);

/// The number of ticks without a leader after which the node stops waiting for one. Long enough for an election, and
/// for a member that has just started to learn who the leader is.
const ALONE_TICKS: u32 = 12;
