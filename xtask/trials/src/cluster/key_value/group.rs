//! The members of a run, with their addresses, directories and relays.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Index;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use xtask::live::disk::{Disk, Journal};
use xtask::live::ports::{free_address, free_addresses};
use xtask::live::{signal, wait};

use crate::cluster::key_value::member::{Member, PATIENCE};
use crate::cluster::links::Links;

pub(crate) struct Group {
    /// By id. A killed member stays until its next start.
    pub(crate) members: BTreeMap<usize, Member>,
    /// Dropped after the members, whose open files would prevent unmounting.
    pub(crate) disks: BTreeMap<usize, Disk>,
    /// If set, each member gets its own disk.
    pub(crate) journal: Option<Journal>,
    /// A library to load into each member.
    pub(crate) preload: Option<PathBuf>,
    pub(crate) links: Links,
    /// A member's own address, and that of its relay.
    addresses: BTreeMap<usize, [SocketAddr; 2]>,
    program: PathBuf,
    pub(crate) folder: PathBuf,
    secret: String,
}

/// How a member reaches the others. Only relayed links can be cut, and direct ones are faster.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    Direct,
    Relayed,
}

impl Group {
    pub(crate) fn new(program: &Path, folder: PathBuf) -> Result<Self> {
        fs::create_dir(&folder)?;
        let (mut links, mut addresses, mut secret) = (Links::default(), BTreeMap::new(), [0; 16]);
        for (id, own) in (1..).zip(free_addresses(IDS)?) {
            let relay = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
            addresses.insert(id, [own, relay.local_addr()?]);
            links.relay(id, relay, own)?;
        }
        File::open("/dev/urandom")?.read_exact(&mut secret)?;
        let secret = format!("{:032x}", u128::from_le_bytes(secret));
        Ok(Self {
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            journal: None,
            preload: None,
            links,
            addresses,
            program: program.to_owned(),
            folder,
            secret,
        })
    }

    /// Kills those of `ids` that run, and starts all of them with a list of the members `listed`.
    pub(crate) fn start(&mut self, ids: &[usize], listed: &[usize], route: Route) -> Result<()> {
        self.members.retain(|id, _| !ids.contains(id));
        for &id in ids {
            if let Some(journal) = self.journal.filter(|_| !self.disks.contains_key(&id)) {
                self.disks.insert(id, Disk::in_place_of(&self.directory(id), self.image(id), journal)?);
            }
            let address = |other| self.address(other, if other == id { Route::Direct } else { route });
            let list: Vec<String> = listed.iter().map(|&other| format!("{other}={}", address(other))).collect();
            let mut command = signal::bound_to_parent(&self.program);
            command.arg(id.to_string()).arg(self.directory(id)).arg(list.join(","));
            command.env("SECRET", &self.secret).env("NO_COLOR", "1").env("RUST_LIB_BACKTRACE", "0");
            command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
            self.members.insert(id, Member::start(&mut command, self.folder.join(format!("{id}.log")))?);
        }
        Ok(())
    }

    /// Starts a member with a new id and no relay. It is not in `members`, because it has yet to join.
    pub(crate) fn start_new(&mut self) -> Result<(usize, Member)> {
        let id = self.addresses.len() + 1;
        self.addresses.insert(id, [free_address()?; 2]);
        self.start(&[id], &[self.ids(), vec![id]].concat(), Route::Direct)?;
        self.members.remove_entry(&id).context("the new member didn't start")
    }

    /// Kills a member, and deletes its data.
    pub(crate) fn discard(&mut self, id: usize) -> Result<()> {
        self.members.remove(&id);
        if self.disks.remove(&id).is_some() {
            fs::remove_file(self.image(id))?;
        }
        Ok(fs::remove_dir_all(self.directory(id))?)
    }

    pub(crate) fn ids(&self) -> Vec<usize> {
        self.members.keys().copied().collect()
    }

    fn image(&self, id: usize) -> PathBuf {
        self.directory(id).with_extension("ext4")
    }

    pub(crate) fn directory(&self, id: usize) -> PathBuf {
        self.folder.join(id.to_string())
    }

    pub(crate) fn address(&self, id: usize, route: Route) -> SocketAddr {
        self.addresses[&id][route as usize]
    }

    /// Waits until all members have started, and one of them leads.
    pub(crate) fn leader(&self) -> Result<usize> {
        let find = || {
            self.members.iter().try_fold(None, |found, (id, member)| {
                Ok(member.ask("stats")?.contains("state: Leader").then_some(*id).or(found))
            })
        };
        wait::until(PATIENCE, || find().transpose()).context("no leader")?
    }

    /// Both directions of the links of `id`.
    pub(crate) fn links_of(&self, id: usize) -> Vec<[usize; 2]> {
        self.members.keys().filter(|other| **other != id).flat_map(|&other| [[id, other], [other, id]]).collect()
    }

    /// Does `work` while `directions` are cut.
    pub(crate) fn while_cut(&self, directions: &[[usize; 2]], work: impl FnOnce() -> Result<()>) -> Result<()> {
        directions.iter().for_each(|direction| self.links.cut(*direction));
        let worked = work();
        let dropped: u64 = directions.iter().map(|direction| self.links.mend(*direction)).sum();
        ensure!(worked.is_err() || 0 < dropped, "the cut dropped no datagram");
        worked
    }

    pub(crate) fn shut_down(&self) -> Result<()> {
        self.members.values().for_each(Member::close_input);
        self.members.values().try_for_each(Member::stop)
    }
}

impl Index<usize> for Group {
    type Output = Member;

    fn index(&self, id: usize) -> &Member {
        &self.members[&id]
    }
}

const IDS: usize = 5;
