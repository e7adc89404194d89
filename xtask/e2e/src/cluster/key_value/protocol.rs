//! The requests and responses of the two kinds of program, and the checks of what a member has stored.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cid::Cid;
use multihash_codetable::{Code, MultihashDigest};
use xtask::live::wait;

use crate::cluster::key_value::checker::{self, Operation};
use crate::cluster::key_value::failure::Failure;
use crate::cluster::key_value::member::{Member, TIMEOUT};
use crate::cluster::key_value::presence;
use crate::cluster::rng::SeededRng;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    #[default]
    Keys,
    Blocks,
}

impl Protocol {
    /// A write to the shared key or block, and the value that it writes. `time` is unique.
    pub(crate) fn write_shared(self, time: u64) -> (String, u64) {
        match self {
            Self::Keys => (format!("set race {time}"), time),
            Self::Blocks if SeededRng::new(time).below(2) == 0 => (delete(SHARED), 0),
            Self::Blocks => (self.insert(SHARED), 1),
        }
    }

    pub(crate) fn read_shared(self) -> String {
        match self {
            Self::Keys => "get race".to_owned(),
            Self::Blocks => self.get(SHARED),
        }
    }

    /// The shared value that a request read or replaced; `None` after an error.
    pub(crate) fn found(self, written: Option<u64>, response: &str) -> Option<u64> {
        // Nobody writes the largest number, so the checker flags a garbled response.
        Some(match (self, written, response.trim_start_matches("was ")) {
            (_, _, error) if Failure::parse(error).is_some() => return None,
            (Self::Keys, _, "None") | (Self::Blocks, None, "None") => 0,
            (Self::Keys, _, some) => {
                some.trim_start_matches("Some(\"").trim_end_matches("\")").parse().unwrap_or(u64::MAX)
            }
            (Self::Blocks, None, some) if some == self.value(SHARED) => 1,
            (Self::Blocks, Some(value), "true") => 1 - value,
            (Self::Blocks, Some(value), "false") => value,
            (Self::Blocks, _, _) => u64::MAX,
        })
    }

    pub(crate) fn check_history(self, history: &[Operation]) -> Result<()> {
        match self {
            Self::Keys => checker::check(history),
            Self::Blocks => presence::check(history),
        }
    }

    pub(crate) fn insert(self, key: u64) -> String {
        match self {
            Self::Keys => format!("set key-{key} {key}"),
            Self::Blocks => format!("put {} {}", cid(key), text(key)),
        }
    }

    fn get(self, key: u64) -> String {
        match self {
            Self::Keys => format!("get key-{key}"),
            Self::Blocks => format!("get {}", cid(key)),
        }
    }

    /// The response to a read of an inserted key.
    fn value(self, key: u64) -> String {
        format!("Some(\"{}\")", if self == Self::Keys { key.to_string() } else { text(key) })
    }

    /// Tries each kind of request on a new group.
    pub(crate) fn check_program<'a>(self, leader: &Member, mut all: impl Iterator<Item = &'a Member>) -> Result<()> {
        if self == Self::Keys {
            leader.check("get protocol", "None")?;
            leader.check("set protocol 1", "was None")?;
            leader.check("set protocol 2", "was Some(\"1\")")?;
            return all.try_for_each(|member| member.check("get protocol", "Some(\"2\")"));
        }
        ["true", "false"].into_iter().try_for_each(|reply| leader.check(&self.insert(SHARED), reply))?;
        for member in all {
            member.check(&self.get(SHARED), &self.value(SHARED))?;
            // A put reaches the store in the background.
            ensure!(wait_for_repair(member, TIMEOUT)?, "`missing` doesn't return to 0 after a put");
            member.check(&stored(SHARED), &self.value(SHARED))?;
        }
        ["true", "false"].into_iter().try_for_each(|reply| leader.check(&delete(SHARED), reply))?;
        leader.check(&self.get(SHARED), "None")
    }

    /// Checks that a member has all inserted keys, and none of the deleted or refused ones.
    pub(crate) fn check_contents(self, id: usize, member: &Member, contents: &Contents) -> Result<()> {
        for &key in &contents.inserted {
            // The store comes first, because a read repairs it.
            let own = (self == Self::Blocks).then(|| member.ask(&stored(key))).transpose()?;
            let request = self.get(key);
            let value = self.value(key);
            let response = member.ask(&request)?;
            let is_stored = own.is_none_or(|own| own == value);
            ensure!(!is_stored || Failure::parse(&response).is_none(), "a read failed without a fault: {response}");
            ensure!(response == value, LostWrite { id, request, response });
            ensure!(is_stored, "the store of member {id} had no intact copy of {} before a read", cid(key));
        }
        let is_absent = |key: &u64| member.check(&self.get(*key), "None");
        contents.deleted.iter().try_for_each(is_absent).context("a deleted block must stay deleted")?;
        contents.refused.iter().try_for_each(is_absent).context("a refused write must have no effect")
    }
}

/// The keys that were written once or then deleted, with an acknowledgement. No later write can hide their loss.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) inserted: Vec<u64>,
    pub(crate) deleted: Vec<u64>,
    /// The keys whose only write was refused.
    pub(crate) refused: Vec<u64>,
}

/// Waits until a member has checked its block store, and then up to `limit` for the repair. Returns whether that ended.
pub(crate) fn wait_for_repair(member: &Member, limit: Duration) -> Result<bool> {
    let until = |limit, prefix| {
        let attempt = || member.ask("missing").map(|count| count.starts_with(prefix).then_some(())).transpose();
        wait::until(limit, attempt).transpose()
    };
    if until(TIMEOUT, "Some(")?.is_none() {
        bail!("`missing` returns no number; {}", member.last_words());
    }
    Ok(until(limit, "Some(0)")?.is_some())
}

/// A member lacks a key whose write was acknowledged.
#[derive(Debug)]
pub(crate) struct LostWrite {
    id: usize,
    request: String,
    response: String,
}

impl fmt::Display for LostWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, request, response } = self;
        write!(f, "an acknowledged write is lost: `{request}` returned `{response:.200}` at member {id}")
    }
}

pub(crate) fn delete(key: u64) -> String {
    format!("delete {}", cid(key))
}

fn stored(key: u64) -> String {
    format!("stored {}", cid(key))
}

fn cid(key: u64) -> Cid {
    Cid::new_v1(RAW, Code::Sha2_256.digest(text(key).as_bytes()))
}

/// Some blocks are larger than a frame of the transport.
fn text(key: u64) -> String {
    format!("block-{key}-").repeat(if key % 16 == 1 { 4_000 } else { 1 + key as usize % 100 })
}

/// The clients' own keys begin above it.
const SHARED: u64 = 0;

const RAW: u64 = 0x55;
