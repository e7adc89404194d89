//! Slow, silent, idle and lying peers. Only the nodes know them, since Kubo's look-ups would wait for them.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;
use xtask::live::wait;

use crate::clients::kubo::multiaddress;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::TIMEOUT;
use crate::clients::swarm::router::{Router, gateway_record};
use crate::proxy::{Direction, Proxy};

#[derive(Debug)]
pub(crate) struct BadPeers {
    /// A server of the DHT.
    pub(crate) slow: Peer,
    /// The slow peer, the silent one, and the slow one under a false id.
    pub(crate) addresses: Vec<String>,
    link: Proxy,
    silent: TcpListener,
    liar: Router,
    idle: Vec<TcpStream>,
}

impl BadPeers {
    pub(crate) fn start(dir: &Path) -> Result<Self> {
        let (slow, link) = Peer::behind_proxy(&dir.join("slow"), Role::Seeker, LATENCY)?;
        link.limit(Direction::Up, BYTES_PER_SECOND);
        link.limit(Direction::Down, BYTES_PER_SECOND);
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        silent.set_nonblocking(true)?;
        let mut addresses = vec![slow.address()?];
        let mut records = Vec::new();
        for (key, socket) in [("silent", silent.local_addr()?), ("false", link.address())] {
            let address = multiaddress(socket);
            let id = slow.new_id(key)?;
            addresses.push(format!("{address}/p2p/{id}"));
            records.push(json!({ "Schema": "peer", "ID": id, "Addrs": [address] }));
        }
        let id = slow.new_id("liar")?;
        let liar = Router::start(|own| [records, vec![gateway_record(&id, own)]].concat())?;
        Ok(Self { slow, addresses, link, silent, liar, idle: Vec::new() })
    }

    /// A node's settings for the DHT and for routers. The good peer comes last.
    pub(crate) fn settings(&self, good: &Peer) -> Result<String> {
        let bad = self.addresses.join(",");
        let good = good.address()?;
        let liar = self.liar.address;
        Ok(format!("swarm_bootstrap = \"{bad},{good}\"\nswarm_dht = \"lan\"\nswarm_routers = \"http://{liar}\"\n"))
    }

    /// Connects to a node's address for peers, and sends nothing.
    pub(crate) fn idle_at(&mut self, address: &str) -> Result<()> {
        let port: u16 = address.split('/').nth(4).context("the address has no port")?.parse()?;
        self.idle.push(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?);
        Ok(())
    }

    /// Fails unless the nodes have met the slow and the silent peer.
    pub(crate) fn close(self) -> Result<()> {
        wait::until(TIMEOUT, || self.silent.accept().ok()).context("no node has dialled the silent peer")?;
        wait::until(TIMEOUT, || (self.link.counts().down > 0).then_some(())).context("no node has met the slow peer")
    }
}

const LATENCY: Duration = Duration::from_millis(200);
const BYTES_PER_SECOND: u64 = 16 << 10;
