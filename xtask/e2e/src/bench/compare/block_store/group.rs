//! Three processes of the example `block_member`.

use core::fmt;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::network::Network;
use xtask::live::ports::free_addresses;
use xtask::live::wait;

use crate::bench::compare::system_under_test::Servers;
use crate::bench::stage::{LOAD_TIME_MAX, START_TIME_MAX};
use crate::cluster::key_value::member::{Member, TIMEOUT};

/// When dropped, prints the members' warnings and kills them.
pub(super) struct Group {
    members: Vec<Member>,
    /// The addresses for Raft and for clients, including those of a fourth member.
    peers: Vec<SocketAddr>,
    clients: Vec<SocketAddr>,
    /// The member that the first client talks to.
    first: usize,
    program: PathBuf,
    store: &'static str,
    /// `None` without Raft.
    log: Option<&'static str>,
    dir: PathBuf,
    network: Network,
    secret: String,
}

/// The acknowledged puts, including those of warm-ups.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored {
    pub(super) blocks: u64,
    pub(super) bytes: u64,
}

impl Group {
    /// Returns once all members accept puts.
    pub(super) fn start(
        program: &Path,
        store: &'static str,
        log: Option<&'static str>,
        dir: &Path,
        network: Network,
    ) -> Result<Self> {
        let mut secret = [0; 16];
        File::open("/dev/urandom")?.read_exact(&mut secret)?;
        let mut group = Self {
            members: Vec::new(),
            peers: network.spread(free_addresses(MEMBERS + 1)?),
            clients: network.spread(free_addresses(MEMBERS + 1)?),
            first: 0,
            program: program.to_owned(),
            store,
            log,
            dir: dir.to_owned(),
            network,
            secret: format!("{:032x}", u128::from_le_bytes(secret)),
        };
        (0..MEMBERS).try_for_each(|_| group.start_member())?;
        group.ask_all(if log.is_some() { "count" } else { "ping" })?;
        Ok(group)
    }

    fn start_member(&mut self) -> Result<()> {
        let index = self.members.len();
        let id = (index + 1).to_string();
        let count = MEMBERS.max(index + 1);
        let directory = self.dir.join(&id);
        fs::create_dir_all(&directory).with_context(|| format!("can't create {}", directory.display()))?;
        let mut command = self.network.command(index, &self.program);
        command.args(["--id", &id, "--store", self.store, "--listen", &self.clients[index].to_string()]);
        command.arg("--dir").arg(&directory).env("SECRET", &self.secret).env("NO_COLOR", "1");
        if let Some(log) = self.log {
            let list = Vec::from_iter((1..=count).zip(&self.peers).map(|(id, peer)| format!("{id}={peer}")));
            command.args(["--log", log, "--members", &list.join(",")]);
        }
        self.members.push(Member::start(&mut command, self.log_file(index))?);
        Ok(())
    }

    fn log_file(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{}.log", index + 1))
    }

    /// Each member reads back the puts that it acknowledged. With Raft, each must also have those of the others.
    pub(super) fn check(&self) -> Result<Stored> {
        let mut stored = Stored { blocks: 0, bytes: 0 };
        for response in self.ask_all("check")? {
            let (blocks, bytes) = response.split_once(' ').context("a member reported no puts")?;
            stored.blocks += blocks.parse::<u64>()?;
            stored.bytes += bytes.parse::<u64>()?;
        }
        if self.log.is_none() {
            return Ok(Stored { blocks: stored.blocks / MEMBERS as u64, bytes: stored.bytes / MEMBERS as u64 });
        }
        self.check_counts(stored.blocks).map(|()| stored)
    }

    /// Each member must have a block for each acknowledged put.
    fn check_counts(&self, puts: u64) -> Result<()> {
        for count in self.ask_all("count")? {
            ensure!(count == puts.to_string(), "{puts} puts were acknowledged, but a member has {count}");
        }
        Ok(())
    }

    /// The time until a new member has all blocks and votes; `None` without Raft.
    pub(super) fn add_member(&mut self, stored: Stored) -> Result<Option<Duration>> {
        if self.log.is_none() {
            return Ok(None);
        }
        self.ask_all("snapshot")?;
        let leader = self.leader()?;
        self.start_member()?;
        self.members[MEMBERS].ask("ping")?;
        let begun = Instant::now();
        self.members[leader].send(&format!("add {} {}", MEMBERS + 1, self.peers[MEMBERS]))?;
        self.members[leader].response_within(LOAD_TIME_MAX)?.context("the new member didn't catch up")?;
        let time = begun.elapsed();
        self.check_counts(stored.blocks).map(|()| Some(time))
    }

    fn leader(&self) -> Result<usize> {
        let find = || self.ask_all("leads").map(|all| all.iter().position(|leads| leads == "true")).transpose();
        wait::until(START_TIME_MAX, find).context("the group has no leader")?
    }

    /// The members work on the request at the same time.
    fn ask_all(&self, request: &str) -> Result<Vec<String>> {
        self.members.iter().try_for_each(|member| member.send(request))?;
        // A check reads all blocks back, however many the stores were filled with.
        let limit = if request == "check" { LOAD_TIME_MAX } else { TIMEOUT };
        let response = |member: &Member| {
            member.response_within(limit)?.with_context(|| format!("no response; {}", member.last_words()))
        };
        self.members.iter().map(response).collect::<Result<_>>().with_context(|| format!("`{request}` failed"))
    }
}

impl Servers for Group {
    fn target(&self) -> [OsString; 2] {
        let clients = (0..MEMBERS).map(|step| self.clients[(self.first + step) % MEMBERS].to_string());
        [if self.log.is_some() { "--members" } else { "--stores" }.into(), Vec::from_iter(clients).join(",").into()]
    }

    fn processes(&self) -> Vec<u32> {
        self.members.iter().map(Member::process_id).collect()
    }

    fn seat_client(&mut self, steps: usize) -> Result<()> {
        if self.log.is_some() {
            self.first = self.leader()? + steps;
        }
        Ok(())
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for index in 0..self.members.len() {
            let log = fs::read_to_string(self.log_file(index)).unwrap_or_default();
            let warnings = count_lines(&log);
            for (line, count) in warnings.iter().take(WARNINGS_MAX) {
                eprintln!("  member {} logged {count} × {line}", index + 1);
            }
            if warnings.len() > WARNINGS_MAX {
                eprintln!("  member {} logged {} other lines", index + 1, warnings.len() - WARNINGS_MAX);
            }
        }
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("store", &self.store).field("log", &self.log).finish_non_exhaustive()
    }
}

/// How often each line occurs, without its timestamp.
fn count_lines(log: &str) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for line in log.lines().filter(|line| !line.is_empty()) {
        let stamped = line.split_once("Z ").filter(|(time, _)| !time.contains(' '));
        *counts.entry(stamped.map_or(line, |(_, rest)| rest).trim()).or_default() += 1;
    }
    counts
}

const MEMBERS: usize = 3;
const WARNINGS_MAX: usize = 10;

#[cfg(test)]
mod tests {
    use super::count_lines;

    #[test]
    fn equal_warnings_are_counted_together() {
        let log = "2027-01-01T00:00:01Z  WARN slow\n2027-01-01T00:00:02Z  WARN slow\n\nError: no XYZ file\n";
        assert_eq!(Vec::from_iter(count_lines(log)), [("Error: no XYZ file", 1), ("WARN slow", 2)]);
    }
}
