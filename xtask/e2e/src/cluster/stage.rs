//! The nodes of a run, with their settings, disks and links.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use xtask::live::disk::{Backing, Disk, Journal};
use xtask::live::members::Members;
use xtask::live::ports::free_address;

use crate::cluster::links::Links;
use crate::s3::tenant::give_keys;

pub(crate) struct Stage {
    /// Dropped before the disks.
    pub(crate) members: Members,
    pub(crate) disks: BTreeMap<usize, Disk>,
    pub(crate) links: Links,
    pub(crate) apis: Apis,
    pub(crate) setup: NodeSetup,
    /// The log events, without their times, that injected damage has caused. A restart can repeat them.
    expected_alarms: Vec<String>,
}

/// What each node gets.
pub(crate) struct NodeSetup {
    pub(crate) settings: String,
    /// The limit of the log, if the settings have one.
    pub(crate) log_entries: Option<u64>,
    pub(crate) disk: Option<Journal>,
    pub(crate) backing: Backing,
    pub(crate) has_api: bool,
    pub(crate) has_relay: bool,
    /// The S3 server whose keys the node has.
    pub(crate) bucket: Option<SocketAddr>,
}

/// The `http_api` of each member, by index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Apis(Arc<Mutex<BTreeMap<usize, SocketAddr>>>);

impl Stage {
    /// The nodes don't run yet.
    pub(crate) fn new(members: Members, setup: NodeSetup) -> Result<Self> {
        let (disks, links, apis) = Default::default();
        let mut stage = Self { members, disks, links, apis, setup, expected_alarms: Vec::new() };
        (0..stage.members.count()).try_for_each(|index| stage.equip(index))?;
        Ok(stage)
    }

    /// Invites a node and starts it.
    pub(crate) fn take_in(&mut self) -> Result<usize> {
        let index = self.members.join()?;
        self.equip(index)?;
        self.members.start(index)?;
        Ok(index)
    }

    /// The lines with `words` in the nodes' logs.
    pub(crate) fn said(&self, words: &str) -> Vec<String> {
        let mut found = Vec::new();
        for index in 0..self.members.count() {
            let log = fs::read_to_string(self.members.log(index)).unwrap_or_default();
            let lines = log.lines().filter(|line| line.contains(words));
            found.extend(lines.map(|line| format!("node {}: {line}", index + 1)));
        }
        found
    }

    /// The first unexpected log line of each kind that reports an inconsistent catalog. A restart or a rebuild could hide
    /// the inconsistency from the checker.
    pub(crate) fn alarms(&self) -> Vec<String> {
        let is_unexpected = |line: &String| !self.expected_alarms.iter().any(|event| line.ends_with(event));
        [SUSPECT, MISCOUNTED, "count_underflowed"]
            .iter()
            .filter_map(|event| self.said(event).into_iter().find(is_unexpected))
            .collect()
    }

    /// Accepts the alarm that has been raised, and the failed recounts of the node at `index`.
    pub(crate) fn expect_alarms_about(&mut self, index: usize) {
        for (event, node) in [(SUSPECT, String::new()), (MISCOUNTED, format!("node {}:", index + 1))] {
            for line in self.said(event).iter().filter(|line| line.starts_with(&node)) {
                self.expected_alarms.extend(line.split_once(event).map(|(_, fields)| format!("{event}{fields}")));
            }
        }
    }

    pub(crate) fn disk(&self, index: usize) -> Result<&Disk> {
        self.disks.get(&index).context("the node has no disk of its own")
    }

    fn equip(&mut self, index: usize) -> Result<()> {
        let mut settings = self.setup.settings.clone();
        let data = self.members.data(index);
        if self.setup.has_relay {
            let front = UdpSocket::bind(self.members.address(index).context("no such node")?)?;
            let listener = free_address()?;
            self.links.relay(index, front, listener)?;
            settings.push_str(&format!("listen = \"{listener}\"\n"));
        }
        if self.setup.has_api {
            let api = free_address()?;
            self.apis.lock().insert(index, api);
            settings.push_str(&format!("http_api = \"{api}\"\n"));
        }
        if !settings.is_empty() {
            self.members.configure(index, &settings)?;
        }
        if let Some(endpoint) = self.setup.bucket {
            give_keys(&data, endpoint)?;
        }
        if let Some(journal) = self.setup.disk {
            let image = self.members.dir().with_file_name(format!("disk-{}.img", index + 1));
            self.disks.insert(index, Disk::with_backing(&data, image, journal, self.setup.backing)?);
        }
        Ok(())
    }
}

impl Apis {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const SUSPECT: &str = "catalogs_suspect";
const MISCOUNTED: &str = "holds_miscounted";
