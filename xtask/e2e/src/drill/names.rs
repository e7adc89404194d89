//! The drill of an encrypted backup: all nodes are lost, and Kubo follows their IPNS name to the restored cluster.

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::clients::lineup::or_skip;
use crate::clients::rpc::Rpc;
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::tools;
use crate::drill::disaster::Control;
use crate::drill::hosts::THREE;
use crate::drill::site::Site;
use crate::s3::server::{BUCKET, Kind, Server};

pub(super) fn run(mut site: Site, backup: &[String], commands: &[String], control: Option<Control>) -> Result<()> {
    let s3 = Server::start(Kind::Garage, &site.directory.join("s3"))?;
    for (name, value) in s3.variables() {
        site.export(name, &value);
    }
    site.export("target", &format!("s3://{BUCKET}/cluster"));
    let [_bootstrap, reader] = start_dht(&mut site)?;
    let name = use_cluster(&mut site, backup, &reader).context("before the disaster")?;
    let peer_id = Rpc(site.api()?).json("id", &[])?["ID"].take();

    ["db-1", "db-2", "db-3", "db-4"].into_iter().try_for_each(|host| site.hosts.lose(host))?;
    site.run("rm -r host-*/volume")?;
    site.hosts.install(THREE)?;

    // No pin has an expiry here, so the manual's reader skips the step that resumes it.
    for command in commands.iter().filter(|command| !command.contains("--overdue") && !command.contains("pin_expiry")) {
        let has_keys = command.contains("backup restore") && control != Some(Control::NoKeys);
        site.enter(&if has_keys { format!("{command} --with-keys") } else { command.clone() })?;
    }
    until_resolved(&reader, &name, &set_reference(&site, "recovered")?)?;
    let restored = Rpc(site.api()?).json("id", &[])?["ID"].take();
    ensure!(peer_id.is_string() && restored == peer_id, "the peer id was {peer_id}, and is now {restored}");
    Ok(())
}

/// Starts two Kubo peers: the bootstrap peer of the hosts that are installed from now on, and a reader.
pub(super) fn start_dht(site: &mut Site) -> Result<[Peer; 2]> {
    let bootstrap = Peer::start(&site.directory.join("bootstrap"), Role::Seeker)?;
    let reader = Peer::start(&site.directory.join("reader"), Role::Seeker)?;
    reader.join(&bootstrap)?;
    site.hosts.settings =
        format!("swarm_bootstrap = \"{}\"\nswarm_dht = \"lan\"\nswarm_allow = \"127.0.0.0/8\"\n", bootstrap.address()?);
    Ok([bootstrap, reader])
}

/// Publishes a name, adds a member, makes the backup, and changes the name's value. Returns the name.
fn use_cluster(site: &mut Site, backup: &[String], reader: &Peer) -> Result<String> {
    site.start(0)?;
    let name = site.run("blockraft key gen site | cut -d' ' -f1")?;
    set_reference(site, "first")?;
    site.run("blockraft name publish --key site www")?;

    site.hosts.install(&[("db-4", "db-4")])?;
    site.enter("db-4# systemctl start blockraft")?;
    site.enter("db-1$ blockraft members admit db-4.example:4001 --timeout 600")?;
    let key_file = site.directory.join(site.hosts.get("db-4")?.volume()).join("node/swarm/keys/site");
    fs::remove_file(&key_file).context("the new member lacks the key")?;
    site.run("blockraft name publish --key site www")?;
    ensure!(key_file.exists(), "`name publish` didn't copy the key");

    // The target is in S3, so it needs no directory.
    backup.iter().filter(|command| !command.contains("install -d ")).try_for_each(|command| site.enter(command))?;
    decrypt_with_age(site)?;
    // The last record of the lost cluster has a higher log index than the restored cluster will reach.
    site.run("for number in $(seq 30); do echo $number | blockraft put; done")?;
    until_resolved(reader, &name, &set_reference(site, "lost")?)?;
    Ok(name)
}

/// Checks that the `age` command turns an encrypted target into a valid clear one.
fn decrypt_with_age(site: &mut Site) -> Result<()> {
    let Some(age) = or_skip(tools::age(), "the decryption with age")? else { return Ok(()) };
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
