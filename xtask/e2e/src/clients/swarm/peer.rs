//! A Kubo that is online, on loopback alone: without telemetry, built-in peers, mDNS or delegated routers.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use xtask::live::network::Network;
use xtask::live::ports::free_address;
use xtask::live::signal::{self, Signal};
use xtask::live::wait;

use crate::clients::daemon::KuboDaemon;
use crate::clients::kubo::{Kubo, LACKING, multiaddress, output};
use crate::clients::rpc::Rpc;
use crate::clients::swarm::plan::TIMEOUT;
use crate::proxy::Proxy;

/// The daemon, killed when dropped.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: String,
    pub(crate) rpc: Rpc,
    pub(crate) kubo: Kubo,
    daemon: KuboDaemon,
}

/// How a Kubo finds others, and is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Serves the DHT, announces nothing, and asks only providers for blocks. So a broken DHT can't hide.
    Seeker,
    /// As a seeker, but announces its roots.
    Provider,
    /// Has no DHT, and asks all connected peers for blocks.
    Direct,
    /// As `Direct`, but doesn't listen.
    Hidden,
    /// As `Direct`, but listens at 127.0.0.2.
    Outside,
}

impl Peer {
    /// Creates `repository`, and starts a daemon that knows nobody.
    pub(crate) fn start(repository: &Path, role: Role) -> Result<Self> {
        Self::start_with(repository, role, |_| {})
    }

    /// Starts a daemon that tells peers only the address of a proxy.
    pub(crate) fn behind_proxy(repository: &Path, role: Role, latency: Duration) -> Result<(Self, Proxy)> {
        let listener = free_address()?;
        let proxy = Proxy::with_latency(listener, latency)?;
        let peer = Self::start_with(repository, role, |config| {
            config["Addresses"]["Swarm"] = json!([multiaddress(listener)]);
            config["Addresses"]["Announce"] = json!([multiaddress(proxy.address())]);
        })?;
        Ok((peer, proxy))
    }

    /// As [`start`](Self::start), with a change of the role's settings.
    pub(crate) fn start_with(repository: &Path, role: Role, change: impl FnOnce(&mut Value)) -> Result<Self> {
        let kubo = Kubo::prepare_with(repository, "test,autoconf-off")?.context(LACKING)?;
        let path = repository.join("config");
        let mut config: Value = serde_json::from_slice(&fs::read(&path)?).context("can't read Kubo's settings")?;
        configure(&mut config, role);
        change(&mut config);
        fs::write(&path, config.to_string()).context("can't write Kubo's settings")?;
        let id = config["Identity"]["PeerID"].as_str().context("Kubo has no peer id")?.to_owned();
        let daemon = KuboDaemon::listening(kubo.daemon(Network::Loopback, &[])?, repository)?;
        Ok(Self { id, rpc: Rpc(daemon.api), kubo, daemon })
    }

    pub(crate) const fn gateway(&self) -> SocketAddr {
        self.daemon.gateway
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        signal::send(signal, self.daemon.server.id())
    }

    /// Makes a key, and returns its peer id.
    pub(crate) fn new_id(&self, key: &str) -> Result<String> {
        let made = self.rpc.json(&format!("key/gen?arg={key}&ipns-base=b58mh"), &[])?;
        made["Id"].as_str().map(str::to_owned).context("key/gen told no id")
    }

    /// Whether a block arrives in time.
    pub(crate) fn gets(&self, cid: &str, limit: Duration) -> Result<bool> {
        Ok(self.rpc.ask(&format!("block/get?arg={cid}&timeout={}s", limit.as_secs()), &[])?.is_ok())
    }

    /// The address for peers, with the peer id.
    pub(crate) fn address(&self) -> Result<String> {
        address_of(self.rpc)
    }

    pub(crate) fn connect(&self, address: &str) -> Result<()> {
        self.rpc.call(&format!("swarm/connect?arg={address}"), &[]).map(drop)
    }

    /// Connects to `bootstrap`, and waits until the routing table has that peer.
    pub(crate) fn join(&self, bootstrap: &Self) -> Result<()> {
        self.connect(&bootstrap.address()?)?;
        let table = || self.rpc.call("stats/dht?arg=lan", &[]).unwrap_or_default();
        wait::until(TIMEOUT, || String::from_utf8_lossy(&table()).contains(&bootstrap.id).then_some(()))
            .context("Kubo's routing table lacks the bootstrap peer")
    }

    /// The output of Kubo's command line at this daemon.
    pub(crate) fn ipfs(&self, arguments: &[&str]) -> Result<String> {
        self.ipfs_at(self.rpc, arguments)
    }

    /// The output of Kubo's command line at any RPC.
    pub(crate) fn ipfs_at(&self, rpc: Rpc, arguments: &[&str]) -> Result<String> {
        let mut command = self.kubo.client_of(rpc.0);
        command.args(arguments);
        output(command).with_context(|| format!("ipfs {}", arguments.join(" ")))
    }

    /// The SHA-256 of a command's output, in hexadecimal digits.
    pub(crate) fn digest(&self, command: &str) -> Result<String> {
        let text = format!("set -o pipefail; \"$IPFS\" --api=\"$API\" {command} | sha256sum | cut -d' ' -f1");
        output(self.kubo.bash(self.rpc.0, &text)).with_context(|| format!("ipfs {command}"))
    }

    /// The peers that the DHT names for a CID.
    pub(crate) fn providers(&self, cid: &str) -> Result<BTreeSet<String>> {
        let events = self.rpc.call(&format!("routing/findprovs?arg={cid}&timeout={}s", TIMEOUT.as_secs()), &[])?;
        Ok(providers_in(&String::from_utf8_lossy(&events)))
    }
}

/// The first address that the `id` of a Kubo or a node tells.
pub(crate) fn address_of(rpc: Rpc) -> Result<String> {
    let told = rpc.json("id", &[])?;
    told["Addresses"][0].as_str().map(str::to_owned).with_context(|| format!("`id` tells no address: {told}"))
}

fn configure(config: &mut Value, role: Role) {
    const ANY_PORT: &str = "/ip4/127.0.0.1/tcp/0";
    let (listens, has_dht) = match role {
        Role::Seeker | Role::Provider => (json!([ANY_PORT]), true),
        Role::Direct => (json!([ANY_PORT]), false),
        Role::Hidden => (json!([]), false),
        Role::Outside => (json!(["/ip4/127.0.0.2/tcp/0"]), false),
    };
    config["Addresses"]["Swarm"] = listens;
    config["Addresses"]["API"] = json!(ANY_PORT);
    config["Addresses"]["Gateway"] = json!(ANY_PORT);
    config["Gateway"]["NoFetch"] = json!(true);
    config["Routing"]["Type"] = json!(if has_dht { "dht" } else { "none" });
    config["Plugins"]["Plugins"]["telemetry"]["Config"]["Mode"] = json!("off");
    config["HTTPRetrieval"]["Enabled"] = json!(false);
    config["Provide"]["Enabled"] = json!(role == Role::Provider);
    config["Provide"]["Strategy"] = json!("roots");
    // A directory of a few hundred files is sharded too.
    config["Import"]["UnixFSHAMTDirectorySizeThreshold"] = json!("4KiB");
    if has_dht {
        // `LocalPeers` alone crashes Kubo 0.40.1.
        config["Internal"]["Bitswap"]["BroadcastControl"] = json!({ "LocalPeers": true, "PeeredPeers": true });
    }
}

fn providers_in(events: &str) -> BTreeSet<String> {
    let events = events.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let found = events.filter(|event| event["Type"] == PROVIDER_EVENT);
    let peers = found.flat_map(|event| event["Responses"].as_array().cloned().unwrap_or_default());
    peers.filter_map(|peer| peer["ID"].as_str().map(str::to_owned)).collect()
}

const PROVIDER_EVENT: u64 = 4;

#[cfg(test)]
mod tests {
    use super::providers_in;

    #[test]
    fn a_closer_peer_is_no_provider() {
        let events = "{\"Type\":1,\"Responses\":[{\"ID\":\"near\"}]}\n{\"Type\":4,\"Responses\":[{\"ID\":\"has\"}]}\n";
        assert_eq!(Vec::from_iter(providers_in(events)), ["has"]);
    }
}
