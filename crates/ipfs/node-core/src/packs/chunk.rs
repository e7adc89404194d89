//! The format of a catalog chunk object: pages of a catalog dump, each prefixed with its length as a little-endian u32.

use bytes::Bytes;

use crate::packs::layout::CATALOGS;

/// Prefixes a page with its length. Pages are far shorter than 4 GiB.
#[must_use]
pub fn frame(page: &[u8]) -> Vec<u8> {
    [&(page.len() as u32).to_le_bytes(), page].concat()
}

/// Removes and returns the first page of `chunk`. If no complete page is left, returns `None` and empties `chunk`.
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
