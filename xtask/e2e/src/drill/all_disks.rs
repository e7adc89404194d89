//! The drill in which every feature is in use, and all three disks are replaced, one after another.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

use crate::clients::rpc::Rpc;
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::Peer;
use crate::drill::disaster::Control;
use crate::drill::hosts::THREE;
use crate::drill::listings::Listings;
use crate::drill::names::start_dht;
use crate::drill::site::Site;
use crate::drill::timeout::eventually;
use crate::drill::usage::{self, Usage};

/// `commands` are those of the manual for one lost disk.
pub(super) fn run(mut site: Site, commands: &[String], control: Option<Control>) -> Result<()> {
    let [_bootstrap, kubo] = start_dht(&mut site)?;
    site.hosts.has_gateways = true;
    site.start(0)?;
    let usage = usage::use_every_feature(&mut site, &kubo).context("before the first loss")?;
    let before = eventually(|| {
        let listings = Listings::read(&site, "db-1", &usage)?;
        listings.check_contents()?;
        listings.compare_with_all_members(&site, &usage).map(|()| listings)
    })?;

    for (lost, survivor) in [("db-1", "db-2"), ("db-2", "db-3"), ("db-3", "db-1")] {
        replace_disk(&mut site, commands, lost, survivor).with_context(|| format!("replacing the disk of {lost}"))?;
        if control == Some(Control::DeletedKey) && lost == "db-2" {
            site.run("blockraft key rm spare")?;
        }
    }

    eventually(|| before.compare_with_all_members(&site, &usage))?;
    THREE.iter().try_for_each(|(host, _)| check_member_names(&site, host))?;
    revoke_stolen_client(&site)?;
    publish_new_versions(&site, &kubo, &usage)
}

fn replace_disk(site: &mut Site, commands: &[String], lost: &str, survivor: &str) -> Result<()> {
    site.hosts.get_mut(lost)?.kill();
    site.run_at(lost, "rm -r /var/lib/blockraft; mkdir /var/lib/blockraft")?;
    eventually(|| check_member_names(site, survivor))?;
    for command in commands {
        // In the manual, db-3 has lost its disk, and the operator works on db-1.
        let parts: Vec<String> = command.split("db-3").map(|part| part.replace("db-1", survivor)).collect();
        site.enter(&parts.join(lost))?;
    }
    site.run_at(survivor, "blockraft status --check --wait 60")?;
    // The manual asks for this after a membership change.
    site.run("blockraft members save --client laptop; blockraft members save --client reports").map(drop)
}

fn check_member_names(site: &Site, host: &str) -> Result<()> {
    let mut found = BTreeSet::new();
    for line in site.run_at(host, "blockraft members list --json")?.lines() {
        let member: serde_json::Value = serde_json::from_str(line)?;
        found.insert(format!("{} {}", member["name"], member["address"]));
    }
    let expected = site.hosts.present.iter().map(|(name, host)| format!("\"{name}\" \"{}\"", host.address)).collect();
    ensure!(found == expected, "{host} lists the members {found:?} instead of {expected:?}");
    Ok(())
}

/// The volume that issued `laptop` is gone, and was on another host.
fn revoke_stolen_client(site: &Site) -> Result<()> {
    let put = |client: &str| site.run(&format!("echo {client} | blockraft put --client {client} --timeout 10"));
    put("laptop").context("the client doesn't work before its revocation")?;
    site.run_at("db-2", "blockraft lost-key add laptop --ca /var/lib/blockraft")?;
    eventually(|| {
        ensure!(put("laptop").is_err(), "the revoked client still writes");
        put("reports").context("a client that isn't revoked can't write")
    })
    .map(drop)
}

fn publish_new_versions(site: &Site, kubo: &Peer, usage: &Usage) -> Result<()> {
    for (key, name) in &usage.names {
        let cid = site.run(&format!("echo new version of {key} > page; blockraft add --quiet page"))?;
        match key.as_str() {
            "notes" | "spare" => {
                kubo.ipfs_at(Rpc(site.hosts.get("db-2")?.api), &["name", "publish", "--key", key, &cid])?
            }
            // Not `name publish`, which would copy the key to members that lack it.
            _ => site.run(&format!("blockraft ref set {key} {cid}"))?,
        };
        until_resolved(kubo, name, &cid).with_context(|| format!("the new version of `{key}`"))?;
    }
    Ok(())
}
