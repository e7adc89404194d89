//! Two owners who use the HTTP API, and the pins that they expect to have.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use xtask::live::reply::{FORM, Reply, file_form};

use crate::drill::site::Site;
use crate::drill::timeout::{TIMEOUT, until};

#[derive(Debug, Default)]
pub(super) struct Owners {
    pub(super) pins: BTreeSet<Pin>,
    tokens: BTreeMap<&'static str, String>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pin {
    owner: String,
    name: String,
    cid: String,
}

impl Owners {
    pub(super) fn get_tokens(&mut self, site: &Site, label: &str) -> Result<()> {
        for owner in OWNERS {
            self.tokens.insert(owner, site.run(&format!("blockraft token add {owner}-{label} --owner {owner}"))?);
        }
        Ok(())
    }

    pub(super) fn token(&self, owner: &str) -> Result<&str> {
        Ok(self.tokens.get(owner).context("no token")?)
    }

    /// Each owner uploads and pins a file.
    pub(super) fn write(&mut self, site: &Site, name: &str, expiry: Option<&str>) -> Result<()> {
        let expiry = expiry.map(|time| format!("&expire-at={time}")).unwrap_or_default();
        let add = format!("add?cid-version=1&pin-name={name}{expiry} | {FORM}");
        for owner in OWNERS {
            let body = String::from_utf8(file_form(content(owner, name).as_bytes()))?;
            let added: serde_json::Value = serde_json::from_str(&self.call(site, owner, &add, &body)?)?;
            let cid = added["Hash"].as_str().context("`add` returned no CID")?.to_owned();
            self.pins.insert(Pin { owner: owner.to_owned(), name: name.to_owned(), cid });
        }
        Ok(())
    }

    /// Each owner extends the pin [`LEASE`].
    pub(super) fn renew(&self, site: &Site) -> Result<()> {
        let time = site.date("30 days")?;
        for Pin { owner, name, cid } in self.pins.iter().filter(|pin| pin.name == LEASE) {
            self.call(site, owner, &format!("pin/add?arg={cid}&name={name}&expire-at={time}"), "")?;
        }
        Ok(())
    }

    pub(super) fn shared_cid(&self) -> Result<&str> {
        Ok(&self.pins.iter().find(|pin| pin.name == SHARED).context("no shared file")?.cid)
    }

    /// Removes the owner's pin of the shared file, but still expects it.
    pub(super) fn unpin(&self, site: &Site, owner: &str) -> Result<()> {
        self.call(site, owner, &format!("pin/rm?arg={}", self.shared_cid()?), "").map(drop)
    }

    /// Removes the owner's pin of the shared file on purpose.
    pub(super) fn withdraw(&mut self, site: &Site, owner: &str) -> Result<()> {
        self.unpin(site, owner)?;
        self.pins.retain(|pin| pin.owner != owner || pin.name != SHARED);
        Ok(())
    }

    /// Makes the pins that nobody renews due again, after the operator has extended them.
    pub(super) fn end_grace_period(&self, site: &Site) -> Result<()> {
        for Pin { owner, name, cid } in self.pins.iter().filter(|pin| pin.name == LAPSED) {
            site.run(&format!("blockraft pin expire 5s {cid} --owner {owner} --name {name}"))?;
        }
        Ok(())
    }

    /// Waits until the pins that nobody renews have expired, which proves that expiry is running.
    pub(super) fn await_expiry(&mut self, site: &Site) -> Result<()> {
        self.pins.retain(|pin| pin.name != LAPSED);
        until("the overdue pins have expired", || Ok(listed(site)?.iter().all(|pin| pin.name != LAPSED)))
    }

    /// Checks that exactly the expected pins exist, and that their owners can read them.
    pub(super) fn check(&self, site: &Site) -> Result<()> {
        let found = listed(site)?;
        if let Some(Pin { owner, name, .. }) = found.difference(&self.pins).next() {
            bail!("{owner} has the unwanted pin `{name}`");
        }
        for pin @ Pin { owner, name, cid } in &self.pins {
            ensure!(found.contains(pin), "{owner} has lost the pin `{name}`");
            let read = self.call(site, owner, &format!("cat?arg={cid}"), "")?;
            ensure!(read == content(owner, name), "{owner} read wrong bytes from `{name}`");
        }
        Ok(())
    }

    /// Repeats a request during an election, as a client would.
    fn call(&self, site: &Site, owner: &str, command: &str, body: &str) -> Result<String> {
        let token = self.token(owner)?;
        let request = format!("POST /api/v0/{command} | Authorization: Bearer {token}");
        let mut reply = Reply::default();
        let responded = until("the node is available", || {
            reply = Reply::send(site.api()?, &request, body.as_bytes(), TIMEOUT)?;
            Ok(reply.status != 503)
        });
        let text = reply.text();
        responded.with_context(|| format!("{owner}'s {command}: {text}"))?;
        ensure!(reply.status == 200, "{owner}'s {command} got status {}: {text}", reply.status);
        Ok(text)
    }
}

fn listed(site: &Site) -> Result<BTreeSet<Pin>> {
    let lines = site.run("blockraft pin ls --long --json")?;
    lines.lines().map(|line| serde_json::from_str(line).with_context(|| format!("an unexpected pin: {line}"))).collect()
}

/// Large enough for several blocks.
fn content(owner: &str, name: &str) -> String {
    format!("{name:10}{:10}\n", if name == SHARED { "" } else { owner }).repeat(13_000)
}

const OWNERS: [&str; 2] = ["alice", "bob"];

/// The pin of a file that both owners have.
pub(super) const SHARED: &str = "shared";
/// A pin that is renewed after the backup.
pub(super) const LEASE: &str = "lease";
/// A pin that is never renewed.
pub(super) const LAPSED: &str = "lapsed";
