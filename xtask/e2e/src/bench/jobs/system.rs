//! A running system with Kubo's RPC.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::members::{API, Lifetime, Members};
use xtask::live::network::Network;
use xtask::live::ports::free_addresses;
use xtask::live::reply::{Reply, connect, request_head};
use xtask::live::wait;

use crate::bench::compare::nodes::Nodes;
use crate::bench::stage::{LOAD_TIME_MAX, START_TIME_MAX};
use crate::clients::kubo::{Kubo, VERSION};

/// Servers that end when the value is dropped.
#[derive(Debug)]
pub(crate) struct System {
    pub(crate) name: String,
    pub(crate) api: SocketAddr,
    servers: Servers,
}

#[derive(Debug)]
enum Servers {
    Nodes(Box<Members>),
    Kubo(Daemon),
}

impl System {
    /// Starts `count` nodes. Requests go to a follower, if there is one.
    pub(crate) fn nodes(network: Network, release: &Nodes, dir: &Path, count: usize) -> Result<Self> {
        let mut members = Members::form_on(network, &release.programs, dir, count, Lifetime::Ours)?;
        // Kubo has no TLS, and no other machine reaches the hosts.
        let settings = format!("http_insecure = {}\n", network != Network::Loopback);
        (0..count).try_for_each(|index| members.configure_http(index, &[API], &settings))?;
        members.gather(START_TIME_MAX)?;
        let follower = (members.leader(START_TIME_MAX)? + 1) % count;
        let api = members.http(API, follower)?;
        let name = if count == 1 { release.name.clone() } else { format!("{}, {count} nodes", release.name) };
        Self { name, api, servers: Servers::Nodes(Box::new(members)) }.ready()
    }

    pub(crate) fn kubo(network: Network, kubo: &Kubo) -> Result<Self> {
        let api = network.spread(free_addresses(1)?)[0];
        Self { name: format!("Kubo {VERSION}"), api, servers: Servers::Kubo(kubo.serve(network, api)?) }.ready()
    }

    fn ready(self) -> Result<Self> {
        wait::until(START_TIME_MAX, || self.call("version").ok())
            .with_context(|| format!("{} doesn't answer", self.name))?;
        Ok(self)
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        match &self.servers {
            Servers::Nodes(members) => members.ids().into_iter().flatten().collect(),
            Servers::Kubo(daemon) => vec![daemon.id()],
        }
    }

    /// Calls a command without the start of a client program, and returns the length of the response.
    pub(crate) fn call(&self, command: &str) -> Result<u64> {
        let mut stream = connect(self.api, LOAD_TIME_MAX)?;
        let request = format!("POST /api/v0/{command} HTTP/1.0 | Content-Length: 0");
        stream.write_all(request_head(self.api, &request, 0).as_bytes())?;
        let mut response = io::BufReader::with_capacity(1 << 20, stream);
        let status = Reply::head(&mut response)?.status;
        ensure!(status == 200, "{command} was answered with {status}: {}", io::read_to_string(response)?);
        Ok(io::copy(&mut response, &mut io::sink())?)
    }
}
