//! After the origins have stopped, readers that know only the bootstrap peer get the same bytes from the nodes.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::clients::kubo::output;
use crate::clients::swarm::fixture::SwarmFixture;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, Plan, Round};
use crate::clients::swarm::steps::Steps;

/// The pinned content, as its origins read it.
#[derive(Debug, Default)]
pub(crate) struct Shelf {
    /// Roots, with the digests of their CAR files.
    roots: Vec<Item>,
    /// A file inside a directory, with the digest of its bytes.
    file: Option<Item>,
    /// Roots that are small files, with the digests of their bytes.
    small: Vec<Item>,
}

#[derive(Debug)]
struct Item {
    cid: String,
    digest: String,
}

impl Shelf {
    pub(crate) fn keep(&mut self, origin: &Peer, cid: &str) -> Result<()> {
        self.roots.push(Item::read(origin, EXPORT, cid)?);
        Ok(())
    }

    /// Keeps a root that Helia reads too.
    pub(crate) fn keep_small(&mut self, origin: &Peer, cid: &str) -> Result<()> {
        self.small.push(Item::read(origin, CAT, cid)?);
        self.keep(origin, cid)
    }

    pub(crate) fn keep_file(&mut self, origin: &Peer, path: &str) -> Result<()> {
        self.file = Some(Item::read(origin, CAT, &origin.rpc.hash(&format!("files/stat?arg={path}"), &[])?)?);
        Ok(())
    }
}

impl Item {
    fn read(peer: &Peer, command: &str, cid: &str) -> Result<Self> {
        Ok(Self { cid: cid.to_owned(), digest: peer.digest(&format!("{command} {cid}"))? })
    }

    /// Lets `reader` find and fetch the DAG, and compares what `command` prints.
    fn compare(&self, plan: &Plan<'_>, reader: &Peer, command: &str) -> Result<()> {
        let limit = plan.timeout();
        reader.ipfs(&["pin", "add", &format!("--timeout={}s", limit.as_secs()), &self.cid])?;
        let read = Self::read(reader, command, if plan.injects(Control::WrongCid) { "bafkqaaa" } else { &self.cid })?;
        ensure!(read.digest == self.digest, "{} has other bytes than at its origin", self.cid);
        Ok(())
    }
}

pub(crate) fn check(plan: &Plan<'_>, fixture: &mut SwarmFixture, shelf: &Shelf, steps: &mut Steps<'_>) -> Result<()> {
    let all_roots = |fixture: &SwarmFixture| {
        ensure!(!shelf.roots.is_empty(), "nothing was pinned");
        let reader = fixture.peer(Role::Seeker)?;
        shelf.roots.iter().try_for_each(|root| root.compare(plan, &reader, EXPORT))
    };
    // A reader asks the peers that have delivered before, so each look-up in the DHT needs a new one.
    let own_cid = |fixture: &SwarmFixture| {
        let file = shelf.file.as_ref().context("no folder was pinned")?;
        file.compare(plan, &fixture.peer(Role::Seeker)?, CAT)
    };
    steps.run("every node announces every root", ("Kubo", 0), || {
        let mut items = shelf.roots.iter().chain(&shelf.file);
        items.try_for_each(|item| fixture.until_announced(&fixture.bootstrap, &item.cid, plan.timeout()))
    });
    if plan.sizes.round == Round::Whole {
        steps.run("reading all roots", ("fresh Kubo", 0), || all_roots(fixture));
        steps.run("reading a file by its own CID", ("fresh Kubo", 0), || own_cid(fixture));
        if let Some(command) = plan.javascript("Helia", "helia.js")? {
            steps.run("reading from each node, and by DHT", ("Helia", 0), || helia(command, fixture, shelf));
        }
    }
    let cast = fixture.members.cast()?;
    fixture.members.kill(cast.leader);
    steps.run("reading all roots, leader down", ("fresh Kubo", cast.own), || all_roots(fixture));
    steps.run("a file by its own CID, leader down", ("fresh Kubo", cast.own), || own_cid(fixture));
    Ok(())
}

fn helia(mut command: Command, fixture: &SwarmFixture, shelf: &Shelf) -> Result<()> {
    ensure!(!shelf.small.is_empty(), "nothing was pinned");
    let files: Vec<_> =
        shelf.small.iter().chain(&shelf.file).map(|item| format!("{}={}", item.cid, item.digest)).collect();
    command.arg(fixture.bootstrap.address()?).arg(fixture.addresses.join(",")).args(files);
    println!("{}", output(command)?);
    Ok(())
}

const EXPORT: &str = "--offline dag export";
const CAT: &str = "--offline cat --progress=false";
