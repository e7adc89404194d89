//! A chunk of a catalog: pages of a dump, each prefixed with its length as u32 LE.

use bytes::Bytes;

use crate::packs::layout::CATALOGS;

/// Prefixes a page with its length. Pages are far shorter than 4 GiB.
#[must_use]
pub fn frame(page: &[u8]) -> Vec<u8> {
    [&(page.len() as u32).to_le_bytes(), page].concat()
}

/// Takes the first page off a chunk. After a failure, nothing is left.
pub fn take_page(chunk: &mut Bytes) -> Option<Bytes> {
    let whole = std::mem::take(chunk);
    let (length, rest) = whole.split_first_chunk()?;
    let (page, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *chunk = whole.slice_ref(rest);
    Some(whole.slice_ref(page))
}

/// The key of chunk `number` of the backup `id`.
#[must_use]
pub fn key(id: &str, number: usize) -> String {
    format!("{CATALOGS}/{id}.{number}")
}

/// The full key for a name in [`CATALOGS`]. Pass this function to [`list`](crate::packs::layout::list).
#[must_use]
pub fn listed_key(name: &str) -> Option<String> {
    Some(format!("{CATALOGS}/{name}"))
}
