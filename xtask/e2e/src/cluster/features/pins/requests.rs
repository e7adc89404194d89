//! Sends the requests of a pin race, over the RPC or through the command line.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use cid::Cid;
use cid::Version::{self, V0};
use xtask::live::wait;

use crate::cluster::features::pins::checker::{Filter, Outcome, Pin, Request};
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, first, unless};
use crate::cluster::model::run_state::{ABSENT, Case, Fact, RunState};

/// A file of one case, which has chunks in common with the files of other cases.
pub(crate) struct SharedFile<'a> {
    run_state: &'a RunState,
    /// Of the named pins.
    name: String,
    bytes: Vec<u8>,
    path: String,
    /// With the root as a CIDv0.
    dag: Dag,
    root_v1: Cid,
    /// The unnamed and the named pin, as facts. `pin ls` doesn't tell CID versions apart.
    pub(crate) pins: [(Filter, Fact); 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interface {
    Rpc,
    CommandLine,
}

impl<'a> SharedFile<'a> {
    pub(crate) fn new(case: &mut Case<'a>) -> Result<Self> {
        let number = case.shared_number();
        let chunk = |number: u64| format!("chunk {number};").into_bytes().into_iter().cycle().take(CHUNK_BYTES);
        let bytes: Vec<u8> = chunk(number).chain(chunk(number + 1)).chain(case.name.bytes()).collect();
        let v0 = Dag::file(&bytes, CHUNK_BYTES)?;
        let v1 = Dag { root: v0.root.into_v1()?, ..v0.clone() };
        let pins = [(Filter::of_name(false), case.pin(&v1, "")), (Filter::of_name(true), case.pin(&v1, &case.name))];
        let directory = case.run_state.dir.join("uploads");
        let path = directory.join(&case.name);
        fs::create_dir_all(&directory)?;
        fs::write(&path, &bytes)?;
        let path = std::path::absolute(path)?.to_string_lossy().into_owned();
        Ok(Self { run_state: case.run_state, name: case.name.clone(), bytes, path, dag: v0, root_v1: v1.root, pins })
    }

    pub(crate) fn send(&self, at: &Endpoint, interface: Interface, request: Request) -> Result<Outcome> {
        let send = || match request {
            Request::Add(pin) => pinned(self.add(at, interface, Some(pin))),
            Request::Put => self.add(at, interface, None).map(|()| Outcome::Done),
            Request::Pin(pin) => pinned(self.pin(at, interface, pin)),
            Request::Unpin(filter) => self.unpin(at, interface, filter).map(found),
            Request::List(filter) => self.list(at, interface, filter).map(found),
            Request::Read => self.read(at),
            Request::Disconnect => {
                let _connection = at.begin_upload(&self.dag)?;
                wait::pause(DISCONNECT_AFTER);
                Ok(Outcome::Done)
            }
        };
        if matches!(request, Request::List(_) | Request::Read | Request::Disconnect) {
            return send();
        }
        self.run_state.record_write((interface == Interface::Rpc).then_some(at.node), send)
    }

    fn add(&self, at: &Endpoint, interface: Interface, pin: Option<Pin>) -> Result<()> {
        let name = pin.map(|pin| self.name(pin));
        let (lines, field) = match interface {
            Interface::Rpc => {
                let pinning = name.map_or_else(|| "pin=false".to_owned(), |name| format!("pin-name={name}"));
                (at.upload(&format!("add?chunker=size-{CHUNK_BYTES}&{pinning}"), &self.bytes)?, "Hash")
            }
            Interface::CommandLine => {
                let pinning = name.map_or_else(|| " --no-pin".to_owned(), |name| option("--pin-name", name));
                (at.run(&format!("add --cid-version 0 --chunker size-{CHUNK_BYTES}{pinning}"), &[&self.path])?, "cid")
            }
        };
        let root = self.dag.root.to_string();
        ensure!(lines.iter().any(|line| line[field] == root), "an upload of {root} returned {lines:?}");
        Ok(())
    }

    fn pin(&self, at: &Endpoint, interface: Interface, pin: Pin) -> Result<()> {
        let root = self.root(Some(pin.version));
        let response = match interface {
            Interface::Rpc => at.rpc(&format!("pin/add?arg={root}&name={}", self.name(pin))),
            Interface::CommandLine => at.cli(&format!("pin add {root}{}", option("--name", self.name(pin)))),
        };
        response.map(drop)
    }

    /// Returns whether there was a pin.
    fn unpin(&self, at: &Endpoint, interface: Interface, filter: Filter) -> Result<bool> {
        let root = self.root(filter.version);
        if interface == Interface::Rpc {
            return Ok(unless(NOT_PINNED, at.rpc(&format!("pin/rm?arg={root}")))?.is_some());
        }
        let names = match filter.is_named {
            None => String::new(),
            Some(false) => " --nameless".to_owned(),
            Some(true) => option("--name", &self.name),
        };
        Ok(first(at.cli(&format!("pin rm {root}{names}"))?)["outcome"] == "unpinned")
    }

    fn list(&self, at: &Endpoint, interface: Interface, filter: Filter) -> Result<bool> {
        if interface == Interface::Rpc {
            let list = format!("pin/ls?type=recursive&arg={}", self.root(filter.version));
            return Ok(unless(NOT_PINNED, at.rpc(&list))?.is_some());
        }
        let keys = self
            .pins
            .iter()
            .filter(|(own, _)| filter.is_named.is_none() || *own == filter)
            .map(|(_, (key, _))| key.clone())
            .collect();
        let facts = self.run_state.observe(at, &keys)?;
        Ok(keys.iter().any(|key| facts.contains_key(key)))
    }

    fn read(&self, at: &Endpoint) -> Result<Outcome> {
        let Some(bytes) = unless(ABSENT, at.read(&format!("cat?arg={}", self.root_v1)))? else {
            return Ok(Outcome::BlockMissing);
        };
        ensure!(bytes == self.bytes, "wrong bytes for {}", self.root_v1);
        Ok(Outcome::Done)
    }

    fn root(&self, version: Option<Version>) -> Cid {
        if version == Some(V0) { self.dag.root } else { self.root_v1 }
    }

    fn name(&self, pin: Pin) -> &str {
        if pin.is_named { &self.name } else { "" }
    }
}

fn pinned(response: Result<()>) -> Result<Outcome> {
    Ok(match unless(CANCELLED, unless(ABSENT, response))? {
        Some(Some(())) => Outcome::Done,
        Some(None) => Outcome::BlockMissing,
        None => Outcome::Cancelled,
    })
}

const fn found(is_pinned: bool) -> Outcome {
    if is_pinned { Outcome::Done } else { Outcome::NotPinned }
}

fn option(flag: &str, value: &str) -> String {
    if value.is_empty() { String::new() } else { format!(" {flag} {value}") }
}

/// A whole chunk is too long to travel in the log, and the end of the file isn't.
const CHUNK_BYTES: usize = 20_000;

/// The errors of Kubo's RPC have no kinds.
const NOT_PINNED: &[&str] = &["not pinned"];
const CANCELLED: &[&str] = &["doesn't exist any more", "the pin was removed"];

/// Time for the node to open an import.
const DISCONNECT_AFTER: Duration = Duration::from_millis(100);
