//! The course of a drill: ten days of use, the disaster, the procedure, and the checks.

use std::fs;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::members::API;
use xtask::live::ports::free_address;
use xtask::live::reply::Reply;

use crate::drill::disaster::{Control, Disaster};
use crate::drill::owners::{LAPSED, LEASE, Owners, SHARED};
use crate::drill::site::{DAYS, Site, TIMEOUT, until};

pub(super) fn run(site: Site, disaster: Disaster, commands: &[String], control: Option<Control>) -> Result<()> {
    let mut course = Course { site, owners: Owners::default(), disaster, control };
    course.use_cluster().context("before the disaster")?;
    course.strike().context("during the disaster")?;
    course.follow(commands)?;
    course.check()
}

struct Course {
    site: Site,
    owners: Owners,
    disaster: Disaster,
    control: Option<Control>,
}

impl Course {
    /// Leaves the owners expecting what the manual promises for this disaster.
    fn use_cluster(&mut self) -> Result<()> {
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
        let (id, saved) = (site.run("blockraft backup create backups")?, owners.pins.clone());
        site.export("id", &id);
        site.export("notes", owners.shared_cid()?);
        site.export("cid", owners.shared_cid()?);
        site.stop()?;
        site.run("cp -a blockraft-data snapshots; cp -a bucket mirror")?;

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
        site.members.level(TIMEOUT)?;
        if matches!(disaster, Disaster::Backup | Disaster::Snapshot) {
            owners.pins = saved;
        }
        Ok(())
    }

    fn strike(&mut self) -> Result<()> {
        let Self { site, owners, disaster, .. } = self;
        for &place in disaster.lost() {
            site.members.kill(place);
        }
        match disaster {
            Disaster::Disk | Disaster::Quorum | Disaster::Takeover | Disaster::Backup | Disaster::Names => {}
            Disaster::StaleStart => {
                site.run("rm -r blockraft-data; mv snapshots blockraft-data")?;
                self.start_lost_members()?;
                self.site.stop()?;
            }
            Disaster::Snapshot => {
                site.members.kill(0);
                site.run("rm -r blockraft-data/node-1; mv snapshots/node-1 blockraft-data")?;
            }
            Disaster::Bucket => drop(site.run("mv bucket lost-bucket")?),
            Disaster::Pin | Disaster::PinPoint => {
                if disaster.has_bucket() {
                    let status: serde_json::Value = serde_json::from_str(&site.run("blockraft bucket status --json")?)?;
                    site.export("time", &site.date(&format!("@{}", status["last_point"]))?);
                }
                owners.unpin(site, "alice")?;
                // The newest backup pins the file too, but only for the other owner.
                site.run("blockraft backup create backups")?;
                owners.withdraw(site, "bob")?;
                site.run("blockraft gc --remove; ! blockraft has \"$cid\"")?;
            }
        }
        Ok(())
    }

    fn follow(&mut self, commands: &[String]) -> Result<()> {
        let Self { site, owners, control, .. } = self;
        let address = free_address()?.to_string();
        for command in commands {
            let line = EXAMPLES.iter().fold(command.clone(), |line, (example, ours)| line.replace(example, ours));
            let words =
                line.split(' ').map(|word| if word.starts_with("127.0.0.1:") { address.as_str() } else { word });
            let mut line = words.collect::<Vec<_>>().join(" ");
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
                    Some(Control::NoRenewal | Control::LostPack | Control::NoKeys) | None => {}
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
        let (site, lost) = (&mut self.site, self.disaster.lost());
        let count = |site: &Site| -> Result<usize> {
            let events = |log: String| log.matches("became_leader").count() + log.matches("fenced_as_removed").count();
            lost.iter().map(|place| Ok(events(fs::read_to_string(site.members.log(*place))?))).sum()
        };
        let before = count(site)?;
        lost.iter().try_for_each(|place| site.members.start(*place))?;
        until("the lost members have a leader, are fenced or exit", || {
            let exit = lost.iter().find_map(|place| site.members.node(*place)?.ended());
            ensure!(exit.is_none_or(|exit| exit.code() == Some(REMOVED)), "{:?}", site.members.fallen());
            Ok(lost.is_empty() || exit.is_some() || before < count(site)?)
        })?;
        if self.disaster.has_bucket() {
            for place in lost {
                until("each lost member exits or knows that it was removed or replaced", || {
                    let ready =
                        Reply::send(site.members.http(API, *place)?, "GET /ready", &[], TIMEOUT).unwrap_or_default();
                    let knows =
                        ready.status == 503 && ["removed", "replaced"].iter().any(|it| ready.text().contains(it));
                    Ok(knows || lost.iter().any(|place| site.members.node(*place).and_then(Daemon::ended).is_some()))
                })?;
            }
        }
        if matches!(self.disaster, Disaster::Takeover | Disaster::StaleStart) {
            site.run("! echo refused | blockraft put --client blockraft-data/client --timeout 3")?;
        }
        Ok(())
    }
}

/// The manual's example values, and those of the drill. Addresses on loopback are replaced too.
const EXAMPLES: &[(&str, &str)] = &[
    ("s3://bucket/prefix", "\"$PWD/bucket\""),
    ("s3://mirror/prefix", "\"$PWD/mirror\""),
    ("--with 5", "--with 4"),
    ("--lost 2,5", "--lost 2,3"),
    ("2027-01-01 05:20:10", "$time"),
    ("--take-over", "--take-over --wait 1"),
];

/// The exit code of a removed member.
const REMOVED: i32 = 6;
