//! Stores every kind of state in a cluster, through each front end and on different members.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xtask::live::reply::Reply;

use crate::clients::kubo::{Kubo, LACKING, output};
use crate::clients::rpc::Rpc;
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::Peer;
use crate::drill::hosts::THREE;
use crate::drill::owners::{LEASE, Owners, SHARED};
use crate::drill::site::Site;
use crate::drill::timeout::{TIMEOUT, eventually, until};

/// What is needed to read the state back.
pub(super) struct Usage {
    pub(super) owners: Owners,
    /// The IPNS name of each key. All but `spare` are published.
    pub(super) names: BTreeMap<String, String>,
    /// A CID from the small denylist, and one from the large list.
    pub(super) denied: [String; 2],
}

pub(super) fn use_every_feature(site: &mut Site, kubo: &Peer) -> Result<Usage> {
    site.run("blockraft status --check --wait 60")?;
    let mut owners = Owners::default();
    owners.get_tokens(site, "first")?;
    owners.write(site, SHARED, None)?;
    owners.write(site, LEASE, Some(&site.date("30 days")?))?;
    COMMANDS.iter().try_for_each(|line| site.enter(line))?;
    use_http(site, &owners)?;
    let denied = [site.run("blockraft add --quiet takedown")?, site.run("blockraft add --quiet badbit")?];
    site.run(&format!("echo /ipfs/{} | blockraft config set http_denylist -", denied[0]))?;
    // A list of this size is stored as blocks.
    site.run(&format!("(seq -f /ipns/%g.invalid 5000; echo /ipfs/{}) > public.deny", denied[1]))?;
    site.run_at("db-3", "blockraft config set http_denylist.public public.deny")?;

    let names = publish_names(site, kubo)?;
    delete_keys(site, kubo)?;
    eventually(|| site.run_at("db-1", "blockraft lost-key add retired --ca /var/lib/blockraft"))?;
    Ok(Usage { owners, names, denied })
}

/// Uses Kubo's RPC, the Pinning Service API and the routes of references and the console.
fn use_http(site: &Site, owners: &Owners) -> Result<()> {
    let second = Rpc(site.hosts.get("db-2")?.api);
    let third = Rpc(site.hosts.get("db-3")?.api);
    let file = |text: &str| [("file".to_owned(), text.as_bytes().to_vec())];
    second.call("block/put", &file("a block from the RPC"))?;
    second.call("files/mkdir?arg=/datasets", &[])?;
    third.call("files/write?arg=/datasets/status&create=true", &file("stored in MFS"))?;
    let cid = third.hash("add?pin=false", &file("pinned remotely"))?;

    let pin = json!({ "cid": cid, "name": "remote", "meta": { "app": "drill" } }).to_string();
    let bob = format!("Authorization: Bearer {}", owners.token("bob")?);
    for (request, body) in [
        (format!("POST /pins | Content-Type: application/json | {bob}"), pin.as_str()),
        (format!("PUT /references/deployed?cid={cid}"), ""),
        ("PUT /page/quota?owner=bob&quota=2GiB".to_owned(), ""),
    ] {
        let reply = Reply::send(third.0, &request, body.as_bytes(), TIMEOUT)?;
        ensure!(reply.status / 100 == 2, "{request} got status {}: {}", reply.status, reply.text());
    }
    Ok(())
}

/// Makes keys in every way. The reference that `blockraft name publish` attaches to a key has the key's name.
fn publish_names(site: &Site, kubo: &Peer) -> Result<BTreeMap<String, String>> {
    let ipfs = |host: &str, arguments: &[&str]| kubo.ipfs_at(Rpc(site.hosts.get(host)?.api), arguments);
    let mut names = BTreeMap::new();
    for (host, key) in [("db-1", "notes"), ("db-2", "blog"), ("db-3", "spare")] {
        names.insert(key.to_owned(), ipfs(host, &["key", "gen", key])?);
    }
    names.insert("www".to_owned(), site.run_at("db-3", "blockraft key gen www | cut -d' ' -f1")?);

    let publisher = Kubo::prepare(&site.directory.join("publisher"))?.context(LACKING)?;
    let [mut generate, mut export] = [publisher.offline(), publisher.offline()];
    generate.args(["key", "gen", "migrated"]);
    export.args(["key", "export", "migrated", "--output"]).arg(site.directory.join("migrated.key"));
    names.insert("migrated".to_owned(), output(generate)?);
    output(export)?;
    site.run_at("db-2", "blockraft key import migrated migrated.key")?;

    let cid = site.run("blockraft ref get www")?;
    ipfs("db-1", &["name", "publish", "--key=notes", &cid])?;
    for key in ["blog", "www", "migrated"] {
        site.run(&format!("blockraft ref set {key} {cid}; blockraft name publish --key {key} {key}"))?;
    }
    names.iter().filter(|(key, _)| *key != "spare").try_for_each(|(_, name)| until_resolved(kubo, name, &cid))?;
    Ok(names)
}

/// Deletes two keys that all members have, one of them while a member is down.
fn delete_keys(site: &mut Site, kubo: &Peer) -> Result<()> {
    site.run("blockraft key gen deleted-online; blockraft key gen deleted-offline; blockraft key rm deleted-online")?;
    site.enter("db-3# systemctl stop blockraft")?;
    let second = site.hosts.get("db-2")?;
    until("the other members have a leader", || Ok(second.is_ready()))?;
    kubo.ipfs_at(Rpc(second.api), &["key", "rm", "deleted-offline"])?;
    site.start(0)?;
    THREE.iter().try_for_each(|(host, _)| site.run_at(host, "blockraft status --check --wait 60").map(drop))
}

const COMMANDS: &[&str] = &[
    "db-1$ echo a block from the CLI | blockraft put",
    "db-2$ echo '{\"name\": \"Ada\"}' | blockraft dag put | blockraft pin add --direct --name direct",
    "db-3$ echo a draft | blockraft put --quiet | blockraft pin add --name preview --expires 7d --meta app=drill",
    "db-1$ blockraft owner set alice --quota 1GiB --ref www --share",
    "db-2$ blockraft token add monitoring --scope read --expires 90d",
    "db-3$ blockraft token add revoked --owner bob; blockraft token rm revoked",
    "db-1$ mkdir site; for n in 1 2 3; do echo version $n > site/index.html; blockraft add site --ref www --keep 2; done",
    "db-2$ blockraft site add www.localhost www",
    "db-3$ blockraft config set collect_after_seconds 7200",
    "db-1$ echo taken down > takedown; echo a bad bit > badbit",
    "db-1$ blockraft client issue laptop --ca /var/lib/blockraft --out laptop",
    "db-2$ blockraft client issue reports --ca /var/lib/blockraft --out reports",
    "db-3$ blockraft client issue retired --ca /var/lib/blockraft --out retired",
];
