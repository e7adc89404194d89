//! The final check, which reads the stores without their members, because those would repair what is missing.

use std::io;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_raft_blocks::{Cid, CidCommand, CidStore};
use futures::executor::block_on;

/// Fails unless each of the directories has an intact copy of each block.
pub(crate) fn verify(
    cids: impl Iterator<Item = io::Result<Cid>>,
    directories: &[PathBuf],
    is_damaged_in_source: impl Fn(Cid) -> bool,
) -> Result<()> {
    let stores = directories.iter().map(Flatfs::open_read_only).collect::<io::Result<Vec<_>>>()?;
    let mut blocks = 0_u64;
    let mut bytes = 0;
    let mut failures = Vec::new();
    for cid in cids {
        let cid = cid?;
        match stores.iter().try_fold(0, |_, store| intact_length(store, cid)) {
            Some(length) => {
                blocks += 1;
                bytes += length;
            }
            None if is_damaged_in_source(cid) => failures.push(format!("{cid} is damaged in the source")),
            None => failures.push(format!("{cid} is missing or damaged in a copy")),
        }
    }
    for directory in directories {
        println!("verified {blocks} blocks ({} MiB) in {}", bytes >> 20, directory.display());
    }
    ensure!(failures.is_empty(), "not all blocks were replicated:\n{}", failures.join("\n"));
    println!("no block was lost");
    Ok(())
}

/// The length of a block, if the store has bytes that match its CID.
pub(crate) fn intact_length(store: &Flatfs, cid: Cid) -> Option<usize> {
    let bytes = block_on(store.get(&cid)).ok()??;
    // A put command can only be built from bytes that match the CID.
    CidCommand::<Flatfs>::put(cid, bytes.clone()).is_ok().then_some(bytes.len())
}
