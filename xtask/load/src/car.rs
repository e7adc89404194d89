//! CAR files with a DAG of blocks that are made from a seed.

use std::io::{Seek, Write};

use anyhow::Result;
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;
use blockraft_files::dag::dag_cbor;
use blockraft_files::dag::value::Value;
use blockraft_history::material;

/// The leaves of a DAG.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Leaves {
    /// Seed of the leaves: equal seeds make equal DAGs
    #[arg(long)]
    pub seed: u64,
    /// The number of leaves
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub blocks: u64,
    /// The length of a leaf
    #[arg(long)]
    pub block_bytes: usize,
}

/// Writes raw leaves below two levels of lists to an empty file, and returns the root and the first leaf.
///
/// # Errors
/// The file can't be written.
pub fn write(file: &mut (impl Write + Seek), leaves: Leaves) -> Result<[Cid; 2]> {
    let leaf = |number| material::block(leaves.seed, number, leaves.block_bytes);
    // The root is known last. Until then, a CID of equal length stands in the header.
    let (mut encoder, header) = CarEncoder::begin(&[leaf(0).cid(Codec::DAG_CBOR)]);
    file.write_all(&header)?;
    let mut append = |block: Block, codec: Codec| -> Result<Cid> {
        let cid = block.cid(codec);
        for piece in encoder.section(&cid, block.into_bytes()) {
            file.write_all(&piece)?;
        }
        Ok(cid)
    };
    let mut lists = Vec::new();
    for first in (0..leaves.blocks).step_by(LINKS) {
        let numbers = (first..leaves.blocks).take(LINKS);
        let links = numbers.map(|number| append(leaf(number), Codec::RAW)).collect::<Result<Vec<Cid>>>()?;
        lists.push(append(list(links)?, Codec::DAG_CBOR)?);
    }
    let root = append(list(lists)?, Codec::DAG_CBOR)?;
    file.rewind()?;
    file.write_all(&CarEncoder::begin(std::slice::from_ref(&root)).1)?;
    file.flush()?;
    Ok([root, leaf(0).cid(Codec::RAW)])
}

fn list(links: Vec<Cid>) -> Result<Block> {
    let value = Value::List(links.into_iter().map(|cid| Value::Link(Box::new(cid))).collect());
    Ok(Block::hash(HashCode::Sha2_256, dag_cbor::encode(&value)?))
}

/// Leaves in a list.
const LINKS: usize = 1_024;

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use blockraft_files::dag::car::{CarDecoder, CarEncoder, CarOptions};

    use super::{Leaves, write};

    #[test]
    fn the_file_names_the_root_and_has_all_blocks() {
        let mut file = Cursor::new(Vec::<u8>::new());
        let [root, _] = write(&mut file, Leaves { seed: 1, blocks: 1_025, block_bytes: 16 }).unwrap();
        assert!(file.get_ref().starts_with(&CarEncoder::begin(&[root]).1));
        let mut decoder = CarDecoder::new(CarOptions::default());
        decoder.push(file.into_inner());
        // The header, the leaves, two lists and the root.
        assert_eq!(std::iter::from_fn(|| decoder.next_item().unwrap()).count(), 1 + 1_025 + 2 + 1);
        decoder.finish().unwrap();
    }
}
