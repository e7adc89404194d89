//! The members of a run, with their addresses, directories and relays.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Index;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::disk::{self, Backing, Disk, Journal};
use xtask::live::ports::{free_address, free_addresses};
use xtask::live::{signal, wait};

use crate::cluster::key_value::member::{Member, TIMEOUT};
use crate::cluster::key_value::protocol::Protocol;
use crate::cluster::links::Links;
use crate::cluster::links::pairs::Pairs;

pub(crate) struct Group {
    /// By id. A killed member stays until its next start.
    pub(crate) members: BTreeMap<usize, Member>,
    /// Dropped after the members, whose open files would prevent unmounting.
    pub(crate) disks: BTreeMap<usize, Disk>,
    /// If set, each member gets its own disk.
    pub(crate) journal: Option<Journal>,
    pub(crate) backing: Backing,
    /// Further variables for each member.
    pub(crate) environment: Vec<(&'static str, OsString)>,
    pub(crate) protocol: Protocol,
    /// How long a member may take to repair its block store.
    pub(crate) repair_time: Duration,
    pub(crate) links: Links,
    pub(crate) pairs: Pairs,
    /// A member's own address, and that of its relay.
    addresses: BTreeMap<usize, [SocketAddr; 2]>,
    program: PathBuf,
    /// The members that are yet to be upgraded, each with the program that it runs until then.
    pub(crate) old_programs: BTreeMap<usize, PathBuf>,
    pub(crate) dir: PathBuf,
    secret: String,
}

/// How a member reaches the others. Only relayed links can be cut, and direct ones are faster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Direct,
    /// One UDP relay per member, whose address a configuration can record.
    Relayed,
    /// One relay per pair, for any transport. Only the lists name them, which override the configuration's addresses.
    Paired,
}

impl Group {
    pub(crate) fn new(program: &Path, dir: PathBuf) -> Result<Self> {
        fs::create_dir(&dir)?;
        let mut links = Links::default();
        let mut addresses = BTreeMap::new();
        let mut secret = [0; 16];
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
            backing: Backing::File,
            environment: Vec::new(),
            protocol: Protocol::Keys,
            repair_time: TIMEOUT,
            links,
            pairs: Pairs::default(),
            addresses,
            program: program.to_owned(),
            old_programs: BTreeMap::new(),
            dir,
            secret,
        })
    }

    /// Kills those of `ids` that run, and starts all of them with a list of the members `listed`.
    pub(crate) fn start(&mut self, ids: &[usize], listed: &[usize], route: Route) -> Result<()> {
        self.members.retain(|id, _| !ids.contains(id));
        for &id in ids {
            if let Some(journal) = self.journal.filter(|_| !self.disks.contains_key(&id)) {
                let disk = Disk::with_backing(&self.directory(id), self.image(id), journal, self.backing)?;
                self.disks.insert(id, disk);
            }
            let mut list = Vec::new();
            for &other in listed {
                let route = if other == id { Route::Direct } else { route };
                let address = self.address(other, route);
                let address = if route == Route::Paired { self.pairs.address([id, other], address)? } else { address };
                list.push(format!("{other}={address}"));
            }
            let mut command = signal::bound_to_parent(self.old_programs.get(&id).unwrap_or(&self.program));
            command.arg(id.to_string()).arg(self.directory(id)).arg(list.join(","));
            command.env("SECRET", &self.secret).env("NO_COLOR", "1").env("RUST_LIB_BACKTRACE", "0");
            command.envs(self.environment.iter().cloned());
            self.members.insert(id, Member::start(&mut command, self.log(id))?);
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
        self.pairs.remove(id);
        if self.disks.remove(&id).is_some() && self.backing == Backing::File {
            fs::remove_file(self.image(id))?;
        }
        Ok(fs::remove_dir_all(self.directory(id))?)
    }

    /// Fails the syncs of all disks until a majority has exited. Then kills the others, and repairs the disks.
    pub(crate) fn fail_syncs(&self) -> Result<()> {
        self.disks.values().try_for_each(Disk::fail_syncs)?;
        let exited = || self.members.values().filter(|member| member.has_exited());
        let has_no_quorum = wait::until(TIMEOUT, || (self.members.len() <= 2 * exited().count()).then_some(()));
        for member in exited() {
            let is_reported = disk::reports_failed_sync(&member.output());
            ensure!(is_reported, "a member exited without reporting a failed sync; {}", member.last_words());
        }
        has_no_quorum.context("too few members exited: no sync failed, or a member ignored the error")?;
        // Without a quorum, the others have nothing to sync.
        self.members.values().for_each(Member::kill);
        self.disks.values().try_for_each(Disk::repair)?;
        self.disks.values().try_for_each(Disk::remount_if_read_only)
    }

    /// Deletes the block store of a member that is down.
    pub(crate) fn delete_store(&self, id: usize) -> Result<()> {
        let store = self.directory(id).join("store");
        let deleted = if store.is_dir() { fs::remove_dir_all(&store) } else { fs::remove_file(&store) };
        deleted.with_context(|| format!("the program must keep its block store at {}", store.display()))
    }

    /// How often all present and former members have logged `event`.
    pub(crate) fn count_in_logs(&self, event: &str) -> Result<usize> {
        let logs = self.addresses.keys().map(|id| self.log(*id)).filter(|log| log.exists());
        logs.map(|log| Ok(String::from_utf8_lossy(&fs::read(log)?).matches(event).count())).sum()
    }

    fn log(&self, id: usize) -> PathBuf {
        self.dir.join(format!("{id}.log"))
    }

    pub(crate) fn ids(&self) -> Vec<usize> {
        self.members.keys().copied().collect()
    }

    fn image(&self, id: usize) -> PathBuf {
        self.directory(id).with_extension("ext4")
    }

    pub(crate) fn directory(&self, id: usize) -> PathBuf {
        self.dir.join(id.to_string())
    }

    pub(crate) fn address(&self, id: usize, route: Route) -> SocketAddr {
        self.addresses[&id][usize::from(route == Route::Relayed)]
    }

    /// Waits until all members have started, and one of them leads.
    pub(crate) fn leader(&self) -> Result<usize> {
        let find = || {
            self.members.iter().try_fold(None, |found, (id, member)| {
                Ok(member.ask("stats")?.contains("state: Leader").then_some(*id).or(found))
            })
        };
        wait::until(TIMEOUT, || find().transpose()).context("no leader")?
    }

    /// Both directions of the links of `id`.
    pub(crate) fn links_of(&self, id: usize) -> Vec<[usize; 2]> {
        self.members.keys().filter(|other| **other != id).flat_map(|&other| [[id, other], [other, id]]).collect()
    }

    /// Does `work` while `directions` are cut.
    pub(crate) fn while_cut(&self, directions: &[[usize; 2]], work: impl FnOnce() -> Result<()>) -> Result<()> {
        let is_paired = !self.pairs.is_empty();
        directions.iter().for_each(|&way| if is_paired { self.pairs.cut(way) } else { self.links.cut(way) });
        let worked = work();
        let heal = |&way| if is_paired { self.pairs.heal(way) } else { self.links.heal(way) };
        let stopped: u64 = directions.iter().map(heal).sum();
        ensure!(worked.is_err() || stopped > 0, "the cut stopped no traffic: the members bypass the relays");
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
