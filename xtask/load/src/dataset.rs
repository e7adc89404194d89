//! CAR files with versions of a directory of many small files.

use std::io::Write;

use anyhow::Result;
use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::car::CarEncoder;
use blockraft_files::dag::directory::DirectoryBuilder;
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::profile::{BlockWithCid, UnixFsProfile};
use blockraft_history::material;

use crate::car::Leaves;

/// Writes a file for each leaf, spread over 100 directories, and returns the root. The blocks must fit into memory.
///
/// Versions differ in the first file. Only version 0 has the blocks that all versions share.
///
/// # Errors
/// The file can't be written.
pub fn write(file: &mut impl Write, leaves: Leaves, version: u32) -> Result<Cid> {
    let mut top = DirectoryBuilder::new(UnixFsProfile::KUBO_CID_V1);
    let mut blocks = Vec::new();
    for first in (0..leaves.blocks).take(DIRECTORIES) {
        let mut dir = DirectoryBuilder::new(UnixFsProfile::KUBO_CID_V1);
        for number in (first..leaves.blocks).step_by(DIRECTORIES) {
            let content = if number == 0 { leaves.blocks + u64::from(version) } else { number };
            let block = material::block(leaves.seed, content, leaves.block_bytes);
            let cid = block.cid(Codec::RAW);
            let total_size = leaves.block_bytes as u64;
            dir.add(Entry { name: format!("f{number}").into(), cid: cid.clone(), total_size })?;
            blocks.extend((version == 0 || number == 0).then_some(BlockWithCid { cid, block }));
        }
        let mut dir = dir.finish()?;
        if version == 0 || first == 0 {
            blocks.append(&mut dir.blocks);
        }
        top.add(dir.into_entry(format!("d{first}")))?;
    }
    let top = top.finish()?;
    let (mut encoder, header) = CarEncoder::begin(std::slice::from_ref(&top.cid));
    file.write_all(&header)?;
    for BlockWithCid { cid, block } in blocks.into_iter().chain(top.blocks) {
        encoder.section(&cid, block.into_bytes()).into_iter().try_for_each(|piece| file.write_all(&piece))?;
    }
    file.flush()?;
    Ok(top.cid)
}

const DIRECTORIES: usize = 100;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use blockraft_blocks::MemoryStore;
    use blockraft_files::dag::car::CarOptions;
    use blockraft_files::{MissingBlockSearchLimits, StoreAccess, import, missing};

    use super::{Leaves, write};

    #[tokio::test]
    async fn a_later_version_brings_only_the_path_to_its_file() {
        let store = StoreAccess(Arc::new(MemoryStore::new()));
        for (version, blocks) in [(0, 250 + 100 + 1), (1, 3), (2, 3)] {
            let mut file = Vec::new();
            let root = write(&mut file, Leaves { seed: 1, blocks: 250, block_bytes: 16 }, version).unwrap();
            let written = import(&store, file.as_slice(), CarOptions::default(), &|_| {}).await.unwrap().written;
            assert_eq!((written.created, written.present), (blocks, 0));
            assert_eq!(missing(&store, &[root], MissingBlockSearchLimits::default()).await.unwrap().missing, []);
        }
    }
}
