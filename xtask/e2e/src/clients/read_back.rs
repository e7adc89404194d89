//! Reads every acknowledged write through a gateway: as a raw block, as a file and as a CAR file.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cid::Cid;
use data_encoding::HEXLOWER;
use multihash_codetable::{Code, MultihashDigest as _};
use serde::Deserialize;
use xtask::live::reply::Reply;

use crate::varint::{self, delimited};

/// Checks each line of `list`, which `store.js` or `store.py` wrote, and reports all failures.
pub(crate) fn check(gateway: SocketAddr, list: &Path) -> Result<()> {
    let text = fs::read_to_string(list).with_context(|| format!("can't read {}", list.display()))?;
    ensure!(!text.is_empty(), "nothing was stored");
    let mut failures = Vec::new();
    for line in text.lines() {
        let Stored { cid, path, sha256 } = serde_json::from_str(line).with_context(|| format!("can't parse {line}"))?;
        let root = Cid::try_from(cid.as_str())?;
        let get = |suffix: &str| get(gateway, &format!("{cid}{suffix}"));
        for (form, result) in [
            ("raw block", get("?format=raw").and_then(|block| check_block(&root, &block))),
            ("file", get(&path).and_then(|file| check_file(&sha256, &file))),
            ("CAR file", get("?format=car").and_then(|car| check_car(&root, &car))),
        ] {
            failures.extend(result.err().map(|error| format!("{cid}{path} as a {form}: {error:#}")));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// A CID, a path below it, and the hash of the file there.
#[derive(Deserialize)]
struct Stored {
    cid: String,
    path: String,
    sha256: String,
}

fn get(gateway: SocketAddr, path: &str) -> Result<Vec<u8>> {
    let reply = Reply::send(gateway, &format!("GET /ipfs/{path}"), &[], TIMEOUT)?;
    ensure!(reply.status == 200, "status {}: {:.500}", reply.status, reply.text());
    Ok(reply.body)
}

fn check_block(cid: &Cid, block: &[u8]) -> Result<()> {
    ensure!(Code::Sha2_256.digest(block) == *cid.hash(), "the block of {cid} has other bytes");
    Ok(())
}

fn check_file(sha256: &str, file: &[u8]) -> Result<()> {
    ensure!(HEXLOWER.encode(Code::Sha2_256.digest(file).digest()) == sha256, "the file has other bytes");
    Ok(())
}

/// The CAR file must contain the whole DAG of `root`, and nothing else.
fn check_car(root: &Cid, mut car: &[u8]) -> Result<()> {
    ensure!(delimited(&mut car)? == car_header(root)?, "the header doesn't name {root} as the only root");
    let mut found = BTreeSet::new();
    let mut wanted = BTreeSet::from([*root]);
    while !car.is_empty() {
        let mut block = delimited(&mut car)?;
        let cid = Cid::read_bytes(&mut block)?;
        check_block(&cid, block)?;
        found.insert(cid);
        if cid.codec() == DAG_PB {
            for link in fields(block, NODE_LINKS)? {
                wanted.insert(Cid::try_from(*fields(link, LINK_HASH)?.first().context("a link has no CID")?)?);
            }
        }
    }
    if let Some(cid) = found.symmetric_difference(&wanted).next() {
        bail!("the block {cid} is {}", if found.contains(cid) { "not part of the DAG" } else { "missing" });
    }
    Ok(())
}

/// `{"roots": [root], "version": 1}` in DAG-CBOR, which allows only one encoding.
fn car_header(root: &Cid) -> Result<Vec<u8>> {
    let cid = root.to_bytes();
    let length = u8::try_from(cid.len() + 1)?;
    Ok([b"\xa2\x65roots\x81\xd8\x2a\x58".as_slice(), &[length, 0], &cid, b"\x67version\x01"].concat())
}

/// The values of the length-delimited field `number` in a Protobuf message.
fn fields(mut message: &[u8], number: usize) -> Result<Vec<&[u8]>> {
    let mut values = Vec::new();
    while !message.is_empty() {
        let key = varint::take(&mut message)?;
        match key & 7 {
            0 => _ = varint::take(&mut message)?,
            2 if key >> 3 == number => values.push(delimited(&mut message)?),
            2 => _ = delimited(&mut message)?,
            other => bail!("DAG-PB has no wire type {other}"),
        }
    }
    Ok(values)
}

const DAG_PB: u64 = 0x70;
const NODE_LINKS: usize = 2;
const LINK_HASH: usize = 1;
const TIMEOUT: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use cid::Cid;
    use multihash_codetable::{Code, MultihashDigest as _};

    use super::{DAG_PB, car_header, check_car, check_file};

    fn with_length(bytes: &[u8]) -> Vec<u8> {
        [&[u8::try_from(bytes.len()).unwrap()], bytes].concat()
    }

    /// The CID of a short block, and its section in a CAR file.
    fn section(codec: u64, block: &[u8]) -> (Cid, Vec<u8>) {
        let cid = Cid::new_v1(codec, Code::Sha2_256.digest(block));
        (cid, with_length(&[&cid.to_bytes(), block].concat()))
    }

    #[test]
    fn a_car_file_must_hold_exactly_the_intact_dag() {
        let (leaf_cid, leaf) = section(0x55, b"leaf");
        let link = [vec![0x0a], with_length(&leaf_cid.to_bytes()), vec![0x18, 4]].concat();
        let (root_cid, root) = section(DAG_PB, &[vec![0x12], with_length(&link)].concat());
        let check = |named: &Cid, sections: &[&[u8]]| {
            let car = [with_length(&car_header(named).unwrap()), sections.concat()].concat();
            check_car(&root_cid, &car).map_err(|error| error.to_string())
        };
        let mut damaged = leaf.clone();
        *damaged.last_mut().unwrap() ^= 1;

        assert_eq!(check(&root_cid, &[&root, &leaf]), Ok(()));
        assert!(check(&leaf_cid, &[&root, &leaf]).unwrap_err().contains("only root"));
        assert!(check(&root_cid, &[&root]).unwrap_err().contains("missing"));
        assert!(check(&root_cid, &[&root, &leaf, &section(0x55, b"other").1]).unwrap_err().contains("not part"));
        assert!(check(&root_cid, &[&root, &damaged]).unwrap_err().contains("other bytes"));
        assert!(check(&root_cid, &[&root, &leaf[..10]]).unwrap_err().contains("truncated"));
    }

    #[test]
    fn a_file_must_have_the_listed_hash() {
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert!(check_file(empty, b"").is_ok());
        assert!(check_file(empty, b"x").is_err());
    }
}
