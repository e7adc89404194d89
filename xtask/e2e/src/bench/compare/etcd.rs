//! An etcd of three members, with syncs enabled.

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::advice;
use xtask::apt;
use xtask::cache;
use xtask::live::daemon::Daemon;
use xtask::live::network::Network;
use xtask::live::ports::free_addresses;
use xtask::live::reply::Reply;
use xtask::live::wait;
use xtask::process;

use crate::bench::compare::system_under_test::{Servers, SystemUnderTest};
use crate::bench::stage::START_TIME_MAX;

/// A working etcd program.
#[derive(Debug)]
pub(crate) struct Etcd {
    name: String,
    program: PathBuf,
}

/// The running members.
#[derive(Debug)]
struct Cluster {
    members: Vec<Daemon>,
    /// The addresses for clients, in the order of the load generator's connections.
    clients: Vec<SocketAddr>,
}

impl Etcd {
    /// Finds etcd, or fetches Debian's package only to unpack it: an installation would start a service.
    pub(crate) fn find_or_fetch() -> Result<Self> {
        let fetched = cache::dir()?.join(PROGRAM);
        let program = [PathBuf::from(PROGRAM), fetched.join("usr/bin").join(PROGRAM)];
        let found = program.iter().find(|program| process::exists(program));
        let program = match found {
            Some(program) => program.clone(),
            None => {
                let _lock = cache::lock(PROGRAM)?;
                apt::unpack(advice::ETCD.apt, &fetched)
                    .with_context(|| format!("--peers needs etcd. Install it:\n  {}", advice::install(advice::ETCD)))?;
                fetched.join("usr/bin").join(PROGRAM)
            }
        };
        let version = process::capture(Command::new(&program).arg("--version"))?;
        Ok(Self { name: name(&version), program })
    }
}

impl SystemUnderTest for Etcd {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, dir: &Path, network: Network) -> Result<Box<dyn Servers>> {
        fs::create_dir(dir).with_context(|| format!("can't create {}", dir.display()))?;
        let addresses = network.spread(free_addresses(2 * MEMBERS)?);
        let (peers, clients) = addresses.split_at(MEMBERS);
        let cluster: Vec<String> = (1..).zip(peers).map(|(number, peer)| format!("{number}=http://{peer}")).collect();
        let members = (1..).zip(peers.iter().zip(clients));
        let members = members.map(|(number, (peer, client))| {
            self.start_member(network, dir, number, *peer, *client, &cluster.join(","))
        });
        let members = members.collect::<Result<Vec<Daemon>>>()?;
        Ok(Box::new(Cluster { members, clients: clients.to_vec() }))
    }
}

impl Servers for Cluster {
    fn target(&self) -> [OsString; 2] {
        let clients: Vec<String> = self.clients.iter().map(SocketAddr::to_string).collect();
        ["--etcd".into(), clients.join(",").into()]
    }

    fn processes(&self) -> Vec<u32> {
        self.members.iter().map(Daemon::id).collect()
    }

    fn seat_client(&mut self, steps: usize) -> Result<()> {
        let find = || self.clients.iter().position(|client| is_leader(*client).unwrap_or(false));
        let leader = wait::until(START_TIME_MAX, find).context("etcd has no leader")?;
        let index = (leader + steps) % self.clients.len();
        self.clients.rotate_left(index);
        Ok(())
    }
}

/// Reads the role of a member from its metrics.
fn is_leader(client: SocketAddr) -> Result<bool> {
    let page = String::from_utf8(Reply::send(client, "GET /metrics", &[], METRICS_TIME_MAX)?.body)?;
    Ok(page.lines().any(|line| line == "etcd_server_is_leader 1"))
}

impl Etcd {
    fn start_member(
        &self,
        network: Network,
        dir: &Path,
        number: usize,
        peer: SocketAddr,
        client: SocketAddr,
        cluster: &str,
    ) -> Result<Daemon> {
        let peer = format!("http://{peer}");
        let client = format!("http://{client}");
        let mut command = network.command(number - 1, &self.program);
        command.arg("--name").arg(number.to_string()).arg("--data-dir").arg(dir.join(number.to_string()));
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--initial-cluster", cluster, "--initial-cluster-state", "new"]);
        command.args(["--max-request-bytes", REQUEST_BYTES_MAX, "--quota-backend-bytes", STORE_BYTES_MAX]);
        command.args(["--logger", "zap", "--log-level", "error"]);
        Daemon::start(&mut command, dir.join(format!("{number}.log")))
    }
}

/// `etcd` with its version, from the output of `etcd --version`.
fn name(said: &str) -> String {
    let version = said.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    version.map_or_else(|| PROGRAM.to_owned(), |version| format!("{PROGRAM} {}", version.trim()))
}

const PROGRAM: &str = "etcd";
const MEMBERS: usize = 3;
const METRICS_TIME_MAX: Duration = Duration::from_secs(2);

/// Enough for a block of 4 MiB and its name; etcd's own limit is 1.5 MiB.
const REQUEST_BYTES_MAX: &str = "8388608";

/// 16 GiB; etcd's own limit of 2 GiB ends a run of large blocks.
const STORE_BYTES_MAX: &str = "17179869184";

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn the_name_has_the_version_if_there_is_one() {
        assert_eq!(name("etcd Version: 3.4.23\nGit SHA: x\n"), "etcd 3.4.23");
        assert_eq!(name("something else"), "etcd");
    }
}
