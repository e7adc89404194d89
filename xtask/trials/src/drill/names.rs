//! The drill of an encrypted backup: all nodes are lost, and Kubo follows their IPNS name to the restored cluster.

use std::fs;

use anyhow::{Context, Result, ensure};
use xtask::live::members::API;
use xtask::live::ports::free_address;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::tools;
use crate::drill::disaster::Control;
use crate::drill::site::{Site, TIMEOUT};
use crate::s3::server::{BUCKET, Kind, Server};

pub(super) fn run(mut site: Site, commands: &[String], control: Option<Control>) -> Result<()> {
    let s3 = Server::start(Kind::Garage, &site.directory.join("s3"))?;
    for (name, value) in s3.variables() {
        site.export(name, &value);
    }
    site.export("target", &format!("s3://{BUCKET}/cluster"));
    let bootstrap = Peer::start(&site.directory.join("bootstrap"), Role::Seeker)?;
    let reader = Peer::start(&site.directory.join("reader"), Role::Seeker)?;
    reader.join(&bootstrap)?;
    let settings =
        format!("swarm_bootstrap = \"{}\"\nswarm_dht = \"lan\"\nswarm_allow = \"127.0.0.0/8\"\n", bootstrap.address()?);
    let name = use_cluster(&mut site, &settings, &reader).context("before the disaster")?;
    let peer_id = Rpc(site.members.http(API, 0)?).json("id", &[])?["ID"].take();

    (0..site.members.count()).for_each(|place| site.members.kill(place));
    site.run("rm -r blockraft-data; mkdir saved; echo recovered > index.html")?;
    fs::write(site.directory.join("saved/blockraft.toml"), settings)?;

    let address = free_address()?.to_string();
    for command in commands {
        let line = command.replace("s3://bucket/backups", "\"$target\"").replace("127.0.0.1:4301", &address);
        site.enter(&if control == Some(Control::NoKeys) { line.replace(" --with-keys", "") } else { line })?;
    }
    until_resolved(&reader, &name, &site.run("blockraft add --quiet index.html")?)?;
    let restored = Rpc(site.api).json("id", &[])?["ID"].take();
    ensure!(peer_id.is_string() && restored == peer_id, "the peer id was {peer_id}, and is now {restored}");
    Ok(())
}

/// Publishes a name, adds a member, makes the backup, and changes the name's value. Returns the name.
fn use_cluster(site: &mut Site, settings: &str, reader: &Peer) -> Result<String> {
    (0..3).try_for_each(|place| site.members.configure_http(place, &[API], settings))?;
    site.start(0)?;
    let name = site.run("blockraft key gen site | cut -d' ' -f1")?;
    set_reference(site, "first")?;
    site.run("blockraft name publish --key site www")?;

    let new = site.members.join()?;
    site.members.configure(new, settings)?;
    site.members.start(new)?;
    site.members.promote(new, TIMEOUT)?;
    let key_file = site.members.data(new).join("swarm/keys/site");
    fs::remove_file(&key_file).context("the new member lacks the key")?;
    site.run("blockraft name publish --key site www")?;
    ensure!(key_file.exists(), "`name publish` didn't copy the key");

    site.run("blockraft backup keygen backup.key; blockraft backup create \"$target\" --encryption-key backup.key")?;
    decrypt_with_age(site)?;
    // The last record of the lost cluster has a higher log index than the restored cluster will reach.
    site.run("for number in $(seq 30); do echo $number | blockraft put; done")?;
    until_resolved(reader, &name, &set_reference(site, "lost")?)?;
    Ok(name)
}

/// Checks that the `age` command turns an encrypted target into a valid clear one.
fn decrypt_with_age(site: &mut Site) -> Result<()> {
    let age = tools::age()?.context("age is missing (on Debian: apt-get install age)")?;
    site.export("age", &age.display().to_string());
    site.run("blockraft backup create encrypted --encryption-key backup.key")?;
    site.run(
        r#"cd encrypted; for file in */*.age; do
            mkdir -p "../clear/${file%/*}"; "$age" -d -i ../backup.key "$file" > "../clear/${file%.age}"
        done"#,
    )?;
    site.run("blockraft backup verify clear").map(drop)
}

/// Points the reference `www` at a file with this text, and returns its CID.
fn set_reference(site: &Site, text: &str) -> Result<String> {
    let cid = site.run(&format!("echo {text} > index.html; blockraft add --quiet index.html"))?;
    site.run(&format!("blockraft ref set www {cid}"))?;
    Ok(cid)
}
