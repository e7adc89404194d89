//! The timeline of a drill: ten days of use, the disaster, the procedure, and the checks.

use anyhow::{Context, Result, ensure};
use xtask::live::reply::Reply;

use crate::drill::disaster::{Control, Disaster};
use crate::drill::hosts::Host;
use crate::drill::owners::{LAPSED, LEASE, Owners, SHARED};
use crate::drill::site::{DAYS, Site};
use crate::drill::timeout::{TIMEOUT, until};

/// `backup` has the manual's commands that make a backup, and `commands` those of the procedure.
pub(super) fn run(
    site: Site,
    disaster: Disaster,
    backup: &[String],
    commands: &[String],
    control: Option<Control>,
) -> Result<()> {
    let mut drill = DrillRun { site, owners: Owners::default(), disaster, control };
    drill.use_cluster(backup).context("before the disaster")?;
    drill.strike().context("during the disaster")?;
    drill.follow(commands)?;
    drill.check()
}

struct DrillRun {
    site: Site,
    owners: Owners,
    disaster: Disaster,
    control: Option<Control>,
}

impl DrillRun {
    /// Leaves the owners expecting what the manual promises for this disaster.
    fn use_cluster(&mut self, backup: &[String]) -> Result<()> {
        let Self { site, owners, disaster, .. } = self;
        site.start(DAYS)?;
        site.run("mkdir bucket; blockraft status --wait 60")?;
        owners.get_tokens(site, "first")?;
        // A node delays expiry for an hour if pins are long overdue at its start, which would hide a wrong expiry.
        let due = site.date("now")?;
        owners.write(site, SHARED, None)?;
        owners.write(site, LEASE, Some(&due))?;
        owners.write(site, LAPSED, Some(&due))?;
        if disaster.has_bucket() {
            site.run("blockraft bucket attach \"$PWD/bucket\"; blockraft bucket checkpoint")?;
        }
        backup.iter().try_for_each(|command| site.enter(command))?;
        let id = site.run("blockraft backup ls backups --encryption-key backup.key | cut -d' ' -f1")?;
        let saved = owners.pins.clone();
        site.export("id", &id);
        site.export("cid", owners.shared_cid()?);
        site.stop()?;
        site.run("for host in host-*; do cp -a $host/volume $host/snapshot; done; cp -a bucket mirror")?;

        site.start(DAYS / 2)?;
        owners.check(site)?;
        owners.renew(site)?;
        owners.write(site, "later", None)?;
        site.stop()?;

        site.start(0)?;
        owners.await_expiry(site)?;
        owners.write(site, "latest", None)?;
        if disaster.has_bucket() {
            site.run("blockraft bucket checkpoint")?;
        }
        site.await_replication()?;
        if matches!(disaster, Disaster::Backup | Disaster::Snapshot) {
            owners.pins = saved;
        }
        Ok(())
    }

    fn strike(&mut self) -> Result<()> {
        let Self { site, owners, disaster, .. } = self;
        disaster.lost().iter().try_for_each(|host| site.hosts.lose(host))?;
        let replacements: Vec<(&str, &str)> = disaster
            .lost()
            .iter()
            .map(|&name| (if *disaster == Disaster::Host { "db-4" } else { name }, name))
            .collect();
        site.hosts.install(&replacements)?;
        let roll_back = |host: &Host| format!("cd {}; rm -r volume; mv snapshot volume", host.directory);
        match disaster {
            Disaster::Host | Disaster::Quorum | Disaster::Takeover | Disaster::Backup => {}
            Disaster::AllDisks | Disaster::Names | Disaster::Planned => {}
            Disaster::Disk => {
                site.hosts.get_mut("db-3")?.kill();
                site.run(&format!("rm -r {}/node/log", site.hosts.get("db-3")?.volume()))?;
            }
            Disaster::StaleStart => {
                site.hosts.lost.iter().try_for_each(|host| site.run(&roll_back(host)).map(drop))?;
                self.start_lost_members()?;
                self.site.hosts.lost.iter_mut().try_for_each(Host::stop)?;
            }
            Disaster::Snapshot => {
                site.hosts.get_mut("db-1")?.kill();
                site.run(&roll_back(site.hosts.get("db-1")?))?;
            }
            Disaster::Bucket => drop(site.run("mv bucket lost-bucket")?),
            Disaster::Pin | Disaster::PinPoint => {
                if disaster.has_bucket() {
                    let status: serde_json::Value = serde_json::from_str(&site.run("blockraft bucket status --json")?)?;
                    site.export("time", &site.date(&format!("@{}", status["last_point"]))?);
                }
                owners.unpin(site, "alice")?;
                // The newest backup pins the file too, but only for the other owner.
                site.run("blockraft backup create backups --encryption-key backup.key")?;
                owners.withdraw(site, "bob")?;
                site.run("blockraft gc --remove; ! blockraft has \"$cid\"")?;
            }
        }
        Ok(())
    }

    fn follow(&mut self, commands: &[String]) -> Result<()> {
        let Self { site, owners, disaster, control } = self;
        for command in commands {
            let mut line = command.clone();
            // This cluster publishes no IPNS name.
            if line.contains("key import") || (line.contains("bucket adopt") && !disaster.has_bucket()) {
                continue;
            }
            if line.contains("pin expire") {
                owners.get_tokens(site, "second")?;
                site.run("blockraft status 2>&1 | grep 'pin expiry is paused'; blockraft gc --remove")?;
                owners.check(site).context("while expiry is paused")?;
                if *control == Some(Control::NoRenewal) {
                    continue;
                }
            } else if line.contains("pin_expiry_paused false") {
                owners.end_grace_period(site)?;
            } else if line.contains("backup restore") {
                match control {
                    Some(Control::NoRestore) => break,
                    Some(Control::WrongOwner) => line = line.replace("alice", "bob"),
                    Some(Control::NoRenewal | Control::LostPack | Control::NoKeys | Control::DeletedKey) | None => {}
                }
            }
            site.enter(&line)?;
        }
        Ok(())
    }

    fn check(&mut self) -> Result<()> {
        self.owners.write(&self.site, "recovered", None)?;
        self.start_lost_members()?;
        let Self { site, owners, disaster, control } = self;
        owners.await_expiry(site)?;
        site.run("blockraft gc --remove")?;
        if disaster.has_bucket() {
            // A purge sweeps the bucket, and doesn't wait for the removal delay.
            site.run("blockraft bucket purge; blockraft bucket checkpoint")?;
            if *control == Some(Control::LostPack) {
                site.run("rm bucket/*/packs/*")?;
            }
            // Local copies would hide a loss in the bucket from the owners.
            let bucket = if *disaster == Disaster::Bucket { "mirror" } else { "bucket" };
            site.run(&format!("blockraft backup verify {bucket}")).context("the bucket is damaged")?;
        }
        owners.check(site)
    }

    /// Waits until the members have elected a leader, which sweeps the bucket, or one has learned of its removal.
    fn start_lost_members(&mut self) -> Result<()> {
        let lost = &mut self.site.hosts.lost;
        lost.iter_mut().try_for_each(Host::start)?;
        until("the lost members have a leader, are fenced or exit", || {
            let mut is_settled = lost.is_empty();
            for host in lost.iter_mut() {
                let exit = host.ended();
                let log = host.log();
                ensure!(exit.is_none_or(|exit| exit.code() == Some(REMOVED)), "a lost member has failed: {log}");
                is_settled |= exit.is_some() || log.contains("became_leader") || log.contains("fenced_as_removed");
            }
            Ok(is_settled)
        })?;
        if self.disaster.has_bucket() {
            for api in lost.iter().map(|host| host.api).collect::<Vec<_>>() {
                until("each lost member exits or knows that it was removed or replaced", || {
                    let ready = Reply::send(api, "GET /ready", &[], TIMEOUT).unwrap_or_default();
                    let knows =
                        ready.status == 503 && ["removed", "replaced"].iter().any(|it| ready.text().contains(it));
                    Ok(knows || lost.iter_mut().any(|host| host.ended().is_some()))
                })?;
            }
        }
        if matches!(self.disaster, Disaster::Takeover | Disaster::StaleStart) {
            let volume = lost.first().context("no host is lost")?.volume();
            self.site.run(&format!("! echo refused | blockraft put --client {volume}/client --timeout 3"))?;
        }
        Ok(())
    }
}

/// The exit code of a removed member.
const REMOVED: i32 = 6;
