//! DAGs of blocks, made and read without the code under test.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use cid::Cid;
use multihash_codetable::{Code, MultihashDigest};

use crate::cluster::rng::SeededRng;
use crate::varint;

/// A root with all blocks below.
#[derive(Clone, Debug)]
pub(crate) struct Dag {
    pub(crate) root: Cid,
    pub(crate) blocks: BTreeMap<Cid, Vec<u8>>,
}

impl Dag {
    pub(crate) fn leaf(bytes: impl Into<Vec<u8>>) -> Self {
        Self::block(RAW, bytes.into())
    }

    /// A list in DAG-CBOR, of `label` and links.
    pub(crate) fn above(label: &str, children: &[Self]) -> Self {
        let mut bytes = [head(4, children.len() + 1), head(3, label.len()), label.into()].concat();
        bytes.extend(children.iter().flat_map(|child| link(&child.root)));
        let mut dag = Self::block(DAG_CBOR, bytes);
        dag.blocks.extend(children.iter().flat_map(|child| child.blocks.clone()));
        dag
    }

    /// The UnixFS file that `add` makes by default from 2 to 174 chunks: a CIDv0 root above DAG-PB leaves.
    pub(crate) fn file(bytes: &[u8], chunk_bytes: usize) -> Result<Self> {
        let mut blocks = BTreeMap::new();
        let mut insert = |block: Vec<u8>| -> Result<Cid> {
            let cid = Cid::new_v0(Code::Sha2_256.digest(&block))?;
            blocks.insert(cid, block);
            Ok(cid)
        };
        let file_type = number_field(1, 2);
        let mut links = Vec::new();
        let mut unixfs = [file_type.clone(), number_field(3, bytes.len())].concat();
        for chunk in bytes.chunks(chunk_bytes) {
            let leaf =
                bytes_field(1, &[file_type.clone(), bytes_field(2, chunk), number_field(3, chunk.len())].concat());
            let size = number_field(3, leaf.len());
            links.extend(bytes_field(
                2,
                &[bytes_field(1, &insert(leaf)?.to_bytes()), bytes_field(2, &[]), size].concat(),
            ));
            unixfs.extend(number_field(4, chunk.len()));
        }
        let root = insert([links, bytes_field(1, &unixfs)].concat())?;
        Ok(Self { root, blocks })
    }

    /// One of an endless series, in which neighbours share blocks. Some have a block under two codecs, and a few take
    /// several steps to pin.
    pub(crate) fn shared(number: u64) -> Self {
        let mut rng = SeededRng::new(number);
        let branch = |at: u64| Self::above("branch", &[at, at + 1, at].map(Self::shared_leaf));
        let mut children = vec![branch(number), branch(number + rng.below(3))];
        match number % 48 {
            13 => children.extend((0..1_100).map(|leaf| Self::leaf(format!("tiny {leaf}")))),
            rest if rest % 3 == 0 => children.push(Self::leaf(branch(number + 1).bytes())),
            rest if rest % 3 == 1 => children.push(Self::old()),
            _ => {}
        }
        Self::above("shared", &children)
    }

    pub(crate) fn shared_leaf(number: u64) -> Self {
        Self::leaf(format!("leaf {number};").repeat([1, 70, 3_000][(number % 3) as usize]))
    }

    /// The DAG that nodes evict first. Shared DAGs have a part of it, and the rest is never put again.
    pub(crate) fn oldest() -> Self {
        Self::above("oldest", &[Self::old(), Self::leaf("cold")])
    }

    fn old() -> Self {
        Self::above("old", &[Self::leaf("old"), Self::above("older", &[Self::leaf("older")])])
    }

    /// The bytes of the root.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.blocks[&self.root]
    }

    pub(crate) fn car(&self) -> Vec<u8> {
        let header = [b"\xa2\x65roots\x81", &link(&self.root)[..], b"\x67version\x01"].concat();
        let sections = self.blocks.iter().map(|(cid, bytes)| [&cid.to_bytes()[..], bytes].concat());
        let mut car = Vec::new();
        for section in [header].into_iter().chain(sections) {
            car.extend(varint::encode(section.len()));
            car.extend(section);
        }
        car
    }

    fn block(codec: u64, bytes: Vec<u8>) -> Self {
        let root = Cid::new_v1(codec, Code::Sha2_256.digest(&bytes));
        Self { root, blocks: [(root, bytes)].into() }
    }
}

/// The name of a block in `refs/local`.
pub(crate) fn raw(cid: &Cid) -> Cid {
    Cid::new_v1(RAW, *cid.hash())
}

/// The [`raw`] names of the blocks in a CAR file, whose bytes are verified.
pub(crate) fn blocks_in(mut car: &[u8]) -> Result<Vec<Cid>> {
    varint::delimited(&mut car)?;
    let mut blocks = Vec::new();
    while !car.is_empty() {
        let mut bytes = varint::delimited(&mut car)?;
        let cid = Cid::read_bytes(&mut bytes)?;
        ensure!(*cid.hash() == Code::Sha2_256.digest(bytes), "wrong bytes for {cid}");
        blocks.push(raw(&cid));
    }
    Ok(blocks)
}

fn link(cid: &Cid) -> Vec<u8> {
    [vec![0xd8, 42], head(2, cid.encoded_len() + 1), vec![0], cid.to_bytes()].concat()
}

fn head(major: u8, number: usize) -> Vec<u8> {
    match number {
        0..24 => vec![major << 5 | number as u8],
        24..256 => vec![major << 5 | 24, number as u8],
        _ => vec![major << 5 | 25, (number >> 8) as u8, number as u8],
    }
}

/// A field of a Protocol Buffers message.
fn number_field(field: u8, number: usize) -> Vec<u8> {
    [vec![field << 3], varint::encode(number)].concat()
}

fn bytes_field(field: u8, bytes: &[u8]) -> Vec<u8> {
    [&[field << 3 | 2], &varint::encode(bytes.len())[..], bytes].concat()
}

const RAW: u64 = 0x55;
const DAG_CBOR: u64 = 0x71;

#[cfg(test)]
mod tests {
    use super::{Dag, blocks_in};

    #[test]
    fn a_cut_or_altered_export_is_noticed() {
        let mut car = Dag::shared(2).car();
        assert_eq!(blocks_in(&car).unwrap().len(), Dag::shared(2).blocks.len());
        let last = car.pop().unwrap();
        assert!(blocks_in(&car).is_err());
        car.push(!last);
        assert!(blocks_in(&car).is_err());
    }
}
