//! Corrupts the catalog of a stopped node as a bug would: all checksums stay valid.

use std::path::Path;

use anyhow::{Result, ensure};
use rocksdb::{DB, IteratorMode, Options};

/// Removes the record that says which pins reach the block with `multihash`.
///
/// # Errors
/// The catalog can't be changed, or has no such record.
pub fn remove_share(catalog: &Path, multihash: &[u8]) -> Result<()> {
    let database = DB::open(&Options::default(), catalog)?;
    // A snapshot moves the records from one letter to the other.
    let is_share = |part: &[u8]| matches!(part, [b'v' | b'V', rest @ ..] if rest == multihash);
    let mut is_found = false;
    for record in database.iterator(IteratorMode::Start) {
        let (key, _) = record?;
        if key.windows(1 + multihash.len()).any(is_share) {
            database.delete(key)?;
            is_found = true;
        }
    }
    ensure!(is_found, "{} has no share of this block: pin it first", catalog.display());
    Ok(database.flush()?)
}
