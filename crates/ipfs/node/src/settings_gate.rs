//! Holds answers to strangers back until the cluster's settings are in force at this node.
//!
//! The settings are references. Their meaning is known to the server, which runs the [`SettingsWatch`].

use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{HashCode, Multihash};
pub use blockraft_catalog::settings_records::Head;
use blockraft_catalog::{AsOf, CatalogReader, Label, Reference};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::freshness::Moment;
use blockraft_protocol::client::SettingStatus;
use blockraft_types::LogIndex;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::read::reader::storage;
use crate::runtime;
use crate::swarm::config::Sharing;

/// The end of the gate for the one task that puts settings in force.
#[derive(Debug)]
pub struct SettingsWatch {
    node: Node,
    ticks: Interval,
    /// Counted and not timed, so that a pause of the process doesn't count.
    ticks_without_leader: u32,
}

/// The references of all settings at one moment.
#[derive(Debug)]
#[non_exhaustive]
pub struct SettingsReferences {
    /// The references below [`SETTINGS`]. None is ever deleted.
    pub all: Vec<(Label, Reference)>,
    /// The last entry that changed one of them.
    pub changed: LogIndex,
    /// The last applied entry.
    pub applied: LogIndex,
}

impl Node {
    /// Waits until this node obeys the cluster's settings, as recent as a [confirmed](crate::Consistency::Confirmed) read.
    ///
    /// After three seconds without a leader, the last known settings will do. Call this before you give a block to a
    /// stranger. A node without a server has no such settings, and returns at once. So does a node that has caught up
    /// since its start, in a cluster that never had a setting.
    ///
    /// A large denylist is loaded in the background: its previous version and the appended rules apply meanwhile.
    ///
    /// # Errors
    /// The node is behind, or is new and hasn't caught up.
    pub async fn until_settings_hold(&self) -> Result<(), ReadError> {
        let (gate, reader) = (&self.shared.settings, &self.shared.reader);
        let Some(in_force) = *gate.in_force.borrow() else { return Ok(()) };
        let deadline = reader.deadline();
        if reader.freshness.proof(reader.now()).is_none() {
            // At the clock's origin, a proof of any age is valid.
            let has_caught_up = reader.freshness.proof(Moment(Duration::ZERO)).is_some();
            if has_caught_up && self.has_no_settings()? {
                return Ok(());
            }
            let mut is_alone = gate.is_alone.subscribe();
            let alone = async {
                runtime::ordered(is_alone.wait_for(|alone| *alone && self.current_leader().is_none())).await.is_ok()
            };
            tokio::select! {
                biased;
                true = alone => {}
                applied = reader.apply_read_index(deadline) => applied?,
            }
        }
        if reader.rows.state().position.index <= in_force {
            return Ok(());
        }
        let changed = self.settings_references()?.changed;
        if in_force < changed {
            gate.is_awaited.notify_one();
            let mut in_force = gate.in_force.subscribe();
            let obeyed = runtime::ordered(in_force.wait_for(|index| Some(changed) <= *index));
            if reader.disk_stall.wait(deadline, obeyed).await?.is_none() {
                return Err(reader.not_confirmed("the cluster's settings aren't in force here yet"));
            }
        }
        Ok(())
    }

    /// Whether the latest value of a setting is in force here. `key` is the SHA2-256 hash of the setting's key.
    #[doc(hidden)]
    pub async fn setting_status(&self, key: Multihash) -> SettingStatus {
        let Ok(found) = self.count(Consistency::Linearizable).await.and_then(|_| self.settings_references()) else {
            return SettingStatus::Unconfirmed;
        };
        let progress = self.shared.settings.progress.lock();
        match progress.as_ref() {
            Some((read, _)) if *read < found.changed => SettingStatus::Loading,
            Some((_, statuses)) => statuses.get(&key).copied().unwrap_or(SettingStatus::InForce),
            None => SettingStatus::InForce,
        }
    }

    /// The cluster's `swarm_share`, which a swarm has to prefer to that of its configuration.
    #[must_use]
    pub fn cluster_sharing(&self) -> Option<Sharing> {
        *self.shared.settings.sharing.lock()
    }

    /// Whether the cluster setting `pin_expiry_paused` is on, according to this node's catalog.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub async fn is_pin_expiry_paused(&self) -> Result<bool, ReadError> {
        Ok(self.shared.reader.look_up(Consistency::Local, CatalogReader::is_expiry_paused).await?.value)
    }

    /// Remembers a yes until the next entry, since every served block asks.
    fn has_no_settings(&self) -> Result<bool, ReadError> {
        let (applied, none_as_of) = (self.shared.reader.rows.state().position.index, &self.shared.settings.none_as_of);
        if Some(applied) <= *none_as_of.lock() {
            return Ok(true);
        }
        let found = self.settings_references()?;
        *none_as_of.lock() = found.all.is_empty().then_some(found.applied);
        Ok(found.all.is_empty())
    }

    fn settings_references(&self) -> Result<SettingsReferences, ReadError> {
        let page = self.shared.reader.rows.references(SETTINGS, None, LIST_LIMIT_MAX);
        let AsOf { position, value } = page.map_err(storage)?;
        let changed = value.references.iter().map(|(_, reference)| reference.set.index).max().unwrap_or(LogIndex::ZERO);
        Ok(SettingsReferences { all: value.references, changed, applied: position.index })
    }
}

impl SettingsWatch {
    /// From now on, [`Node::until_settings_hold`] waits for this watch.
    #[must_use]
    pub fn new(node: Node) -> Self {
        node.shared.settings.in_force.send_replace(Some(LogIndex::ZERO));
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { node, ticks, ticks_without_leader: 0 }
    }

    /// Waits until the next look at the settings is due.
    pub async fn due(&mut self) {
        let (node, gate) = (&self.node, &self.node.shared.settings);
        tokio::select! {
            biased;
            _ = self.ticks.tick() => {}
            () = gate.is_awaited.notified() => return,
        }
        // A new member that hasn't come to its own admission may have a block, but not the later denial.
        let is_member = node.memberships().borrow().membership.incarnation(node.shared.identity.node).is_some();
        let counts = is_member && node.current_leader().is_none();
        self.ticks_without_leader = if counts { self.ticks_without_leader.saturating_add(1) } else { 0 };
        gate.is_alone.send_replace(ALONE_TICKS < self.ticks_without_leader);
    }

    /// The references in this node's catalog.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub fn look(&self) -> Result<SettingsReferences, ReadError> {
        self.node.settings_references()
    }

    /// Sets [`Node::cluster_sharing`].
    pub fn share(&self, sharing: Option<Sharing>) {
        *self.node.shared.settings.sharing.lock() = sharing;
    }

    /// Sets what [`Node::setting_status`] reports: the settings that aren't in force as of the change `read`. The
    /// last status of a key counts.
    #[doc(hidden)]
    pub fn report<'a>(&self, read: LogIndex, statuses: impl Iterator<Item = (&'a str, SettingStatus)>) {
        let statuses = statuses.map(|(key, status)| (Multihash::of(HashCode::Sha2_256, key.as_bytes()), status));
        *self.node.shared.settings.progress.lock() = Some((read, statuses.collect()));
    }

    /// Declares that the settings as of this entry, or later ones, are in force.
    pub fn obeyed(&self, index: LogIndex) {
        self.node.shared.settings.in_force.send_replace(Some(index));
    }
}

/// The beginning of the references with the cluster's settings. The key follows.
pub const SETTINGS: &str = blockraft_catalog::settings_records::SETTINGS;

const TICK: Duration = Duration::from_millis(250);

/// Time enough for an election, and for a member that has just started to hear of the leader.
const ALONE_TICKS: u32 = 12;
