//! New content at a Kubo or a node.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::clients::rpc::Rpc;
use crate::clients::sample::write_random;
use crate::clients::swarm::peer::Peer;

/// Adds a random file without a pin, through a file in `dir`. Without `options` the result is a CID of version 0.
pub(crate) fn file(peer: &Peer, dir: &Path, mib: u32, options: &[&str]) -> Result<String> {
    let path = dir.join("file");
    write_random(&path, u64::from(mib) << 20)?;
    let cid = peer.ipfs(&[&["add", "--quieter", "--pin=false"], options, &[&path.to_string_lossy()]].concat())?;
    fs::remove_file(&path)?;
    Ok(cid)
}

/// Adds a sharded directory of random files with the names 0, 1, 2 and so on, without a pin.
pub(crate) fn sharded_dir(peer: &Peer, dir: &Path, files: u32) -> Result<String> {
    let path = dir.join("folder");
    fs::create_dir(&path)?;
    (0..files).try_for_each(|number| write_random(&path.join(number.to_string()), u64::from(100 + number % 4_000)))?;
    let cid = peer.ipfs(&["add", "--quieter", "--pin=false", "--recursive", &path.to_string_lossy()])?;
    fs::remove_dir_all(&path)?;
    ensure!(links(peer.rpc, &cid, "")?.len() <= SHARD_LINKS_MAX, "Kubo didn't shard the folder");
    Ok(cid)
}

/// Puts DAG-CBOR blocks that each link to the one before, and returns the last.
pub(crate) fn chain(rpc: Rpc, length: u32) -> Result<String> {
    (0..length).try_fold(block(rpc, 100)?, |previous, number| {
        let entry = json!({ "number": number, "previous": { "/": previous } }).to_string();
        let put = rpc.json("dag/put", &[(String::new(), entry.into_bytes())])?;
        put["Cid"]["/"].as_str().map(str::to_owned).context("dag/put told no CID")
    })
}

/// Puts a raw block of random bytes, without a pin.
pub(crate) fn block(rpc: Rpc, bytes: usize) -> Result<String> {
    put(rpc, random(bytes)?)
}

pub(crate) fn pinned_block(rpc: Rpc, bytes: usize) -> Result<String> {
    let put = rpc.json("block/put?pin=true", &[(String::new(), random(bytes)?)])?;
    put["Key"].as_str().map(str::to_owned).context("block/put told no CID")
}

/// Puts a raw block, without a pin.
pub(crate) fn put(rpc: Rpc, bytes: Vec<u8>) -> Result<String> {
    let put = rpc.json("block/put?allow-big-block=true", &[(String::new(), bytes)])?;
    put["Key"].as_str().map(str::to_owned).context("block/put told no CID")
}

/// The CID of a raw block that nobody has.
pub(crate) fn unobtainable(rpc: Rpc) -> Result<String> {
    cid_of(rpc, random(100)?)
}

/// The CID of a raw block, which isn't stored.
pub(crate) fn cid_of(rpc: Rpc, bytes: Vec<u8>) -> Result<String> {
    rpc.hash("add?only-hash=true&cid-version=1", &[("file".to_owned(), bytes)])
}

/// The CIDs that a block links to. `options` continue the query.
pub(crate) fn links(rpc: Rpc, cid: &str, options: &str) -> Result<Vec<String>> {
    let listed = String::from_utf8(rpc.call(&format!("refs?arg={cid}{options}"), &[])?)?;
    let link = |line| serde_json::from_str::<serde_json::Value>(line).ok()?["Ref"].as_str().map(str::to_owned);
    listed.lines().map(|line| link(line).with_context(|| format!("refs told {line}"))).collect()
}

pub(crate) fn random(bytes: usize) -> Result<Vec<u8>> {
    let mut random = vec![0; bytes];
    File::open("/dev/urandom")?.read_exact(&mut random)?;
    Ok(random)
}

const SHARD_LINKS_MAX: usize = 256;
