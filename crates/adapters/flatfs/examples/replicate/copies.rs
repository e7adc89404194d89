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
    let mut totals = vec![Verified::default(); stores.len()];
    let mut failures = Vec::new();
    for cid in cids {
        let Ok(cid) = cid.inspect_err(|error| failures.push(error.to_string())) else { continue };
        let mut bad_copies = Vec::new();
        for ((store, directory), total) in stores.iter().zip(directories).zip(&mut totals) {
            match intact_length(store, cid) {
                Some(length) => {
                    total.blocks += 1;
                    total.bytes += length;
                }
                None => bad_copies.push(format!("{cid} is missing or damaged in a copy: {}", directory.display())),
            }
        }
        if !bad_copies.is_empty() && is_damaged_in_source(cid) {
            failures.push(format!("{cid} is damaged in the source"));
        } else {
            failures.extend(bad_copies);
        }
    }
    for (directory, Verified { blocks, bytes }) in directories.iter().zip(totals) {
        println!("verified {blocks} blocks ({} MiB) in {}", bytes.div_ceil(1 << 20), directory.display());
    }
    ensure!(failures.is_empty(), "not all blocks were replicated:\n{}", failures.join("\n"));
    println!("no block was lost");
    Ok(())
}

#[derive(Clone, Default)]
struct Verified {
    blocks: u64,
    bytes: usize,
}

/// The length of a block, if the store has bytes that match its CID.
pub(crate) fn intact_length(store: &Flatfs, cid: Cid) -> Option<usize> {
    let bytes = block_on(store.get(&cid)).ok()??;
    // A put command can only be built from bytes that match the CID.
    CidCommand::<Flatfs>::put(cid, bytes.clone()).is_ok().then_some(bytes.len())
}
