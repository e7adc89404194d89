//! A rolling upgrade from 0.5.0, which keeps some IPNS keys and all client records on one member only.

use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::clients::rpc::Rpc;
use crate::clients::swarm::peer::Peer;
use crate::drill::hosts::THREE;
use crate::drill::site::Site;
use crate::drill::timeout::eventually;

/// The two programs.
pub(super) struct Upgrade {
    pub(super) old: PathBuf,
    pub(super) new: PathBuf,
}

impl Upgrade {
    /// Bootstraps the cluster with the old program, and leaves it running the new one.
    pub(super) fn run(&self, site: &mut Site, kubo: &Peer) -> Result<()> {
        site.install_program(&self.old)?;
        site.start(0)?;
        kubo.ipfs_at(Rpc(site.hosts.get("db-2")?.api), &["key", "gen", NAME])?;
        site.run_at("db-3", &format!("blockraft client issue {NAME} --ca /var/lib/blockraft --out {NAME}"))?;
        let found = holders(site, kubo)?;
        ensure!(found == [["db-2"], ["db-3"]], "in the old release, the key and the client are on {found:?}");

        site.install_program(&self.new)?;
        for (host, _) in THREE {
            site.enter(&format!("{host}$ blockraft members can-stop {host} --wait 60"))?;
            site.enter(&format!("{host}# systemctl restart blockraft"))?;
            site.enter(&format!("{host}$ blockraft status --wait 60"))?;
        }
        eventually(|| {
            let found = holders(site, kubo)?;
            ensure!(found.iter().all(|hosts| hosts.len() == THREE.len()), "the key and the client are on {found:?}");
            Ok(())
        })
    }
}

/// The hosts that list the key, and those that list the client.
fn holders(site: &Site, kubo: &Peer) -> Result<[Vec<&'static str>; 2]> {
    let (mut with_key, mut with_client) = (Vec::new(), Vec::new());
    for &(host, _) in THREE {
        let keys = kubo.ipfs_at(Rpc(site.hosts.get(host)?.api), &["key", "list"])?;
        let clients = site.run_at(host, "blockraft client list --ca /var/lib/blockraft")?;
        with_key.extend(keys.contains(NAME).then_some(host));
        with_client.extend(clients.contains(NAME).then_some(host));
    }
    Ok([with_key, with_client])
}

/// The name of both the key and the client.
const NAME: &str = "from-old-release";
