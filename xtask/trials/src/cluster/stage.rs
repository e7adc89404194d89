//! The nodes of a run, with their settings, disks and links.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use xtask::live::disk::{Disk, Journal};
use xtask::live::members::{Members, free_addresses};

use crate::cluster::links::Links;
use crate::s3::tenant::give_keys;

pub(crate) struct Stage {
    /// Dropped before the disks.
    pub(crate) members: Members,
    pub(crate) disks: BTreeMap<usize, Disk>,
    pub(crate) links: Links,
    pub(crate) apis: Apis,
    pub(crate) equipment: Equipment,
}

/// What each node gets.
pub(crate) struct Equipment {
    pub(crate) settings: String,
    pub(crate) disk: Option<Journal>,
    pub(crate) has_api: bool,
    pub(crate) has_relay: bool,
    /// The S3 server whose keys the node has.
    pub(crate) bucket: Option<SocketAddr>,
}

/// The `http_api` of each member, by place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Apis(Arc<Mutex<BTreeMap<usize, SocketAddr>>>);

impl Stage {
    /// The nodes don't run yet.
    pub(crate) fn new(members: Members, equipment: Equipment) -> Result<Self> {
        let (disks, links, apis) = Default::default();
        let mut stage = Self { members, disks, links, apis, equipment };
        (0..stage.members.count()).try_for_each(|place| stage.equip(place))?;
        Ok(stage)
    }

    /// Invites a node and starts it.
    pub(crate) fn take_in(&mut self) -> Result<usize> {
        let place = self.members.join()?;
        self.equip(place)?;
        self.members.start(place)?;
        Ok(place)
    }

    /// The lines with `words` in the nodes' logs.
    pub(crate) fn said(&self, words: &str) -> Vec<String> {
        let mut found = Vec::new();
        for place in 0..self.members.count() {
            let log = fs::read_to_string(self.members.log(place)).unwrap_or_default();
            let lines = log.lines().filter(|line| line.contains(words));
            found.extend(lines.map(|line| format!("node {}: {line}", place + 1)));
        }
        found
    }

    pub(crate) fn disk(&self, place: usize) -> Result<&Disk> {
        self.disks.get(&place).context("power is cut only where the disks are our own")
    }

    fn equip(&mut self, place: usize) -> Result<()> {
        let (mut settings, data) = (self.equipment.settings.clone(), self.members.data(place));
        if self.equipment.has_relay {
            let front = UdpSocket::bind(self.members.address(place).context("no such node")?)?;
            let listener = free_address()?;
            self.links.relay(place, front, listener)?;
            settings.push_str(&format!("listen = \"{listener}\"\n"));
        }
        if self.equipment.has_api {
            let api = free_address()?;
            self.apis.lock().insert(place, api);
            settings.push_str(&format!("http_api = \"{api}\"\n"));
        }
        if !settings.is_empty() {
            fs::write(data.join("blockraft.toml"), settings).context("can't write settings")?;
        }
        if let Some(endpoint) = self.equipment.bucket {
            give_keys(&data, endpoint)?;
        }
        if let Some(journal) = self.equipment.disk {
            let image = self.members.folder().with_file_name(format!("disk-{}.img", place + 1));
            self.disks.insert(place, Disk::in_place_of(&data, image, journal)?);
        }
        Ok(())
    }
}

fn free_address() -> Result<SocketAddr> {
    free_addresses(1)?.pop().context("no port is free")
}

impl Apis {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
