//! Lists blobs as objects: recursively, or one directory at a time.

use std::ops::Bound;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{Extensions, ListResult, ObjectMeta, Result};
use tracing::warn;

use crate::blobs::{Blobs, LISTED_BLOBS_MAX};
use crate::error::BlobError;
use crate::info::BlobInfo;
use crate::object_store::{convert, object_meta};

/// The objects below `directory` whose paths sort after `offset`.
pub(super) fn descendants(
    blobs: &Blobs,
    directory: Option<&Path>,
    offset: &Path,
) -> BoxStream<'static, Result<ObjectMeta>> {
    let listing = blobs.list_from(&name_prefix(directory), Bound::Excluded(offset.to_string()));
    listing.map_err(convert).try_filter_map(|info| future::ok(object(&info))).boxed()
}

/// The objects and subdirectories directly in `directory`. `list_page` is [`Blobs::list_page`].
pub(super) async fn children<F: Future<Output = Result<Vec<BlobInfo>, BlobError>>>(
    directory: Option<&Path>,
    mut list_page: impl FnMut(String, Bound<String>, usize) -> F,
) -> Result<ListResult> {
    let prefix = name_prefix(directory);
    let mut objects = Vec::new();
    let mut subdirectories = Vec::new();
    let mut first = Bound::Unbounded;
    let mut limit = SHORT_PAGE;
    loop {
        let page = list_page(prefix.clone(), first, limit).await.map_err(convert)?;
        for info in &page {
            match subdirectory(&prefix, &info.name) {
                None => objects.extend(object(info)),
                Some(name) if subdirectories.last().is_some_and(|last| last == name) => {}
                Some(name) => subdirectories.push(name.to_owned()),
            }
        }
        let Some(last) = page.get(limit - 1) else { break };
        (first, limit) = match subdirectory(&prefix, &last.name) {
            // `0` is the character after `/`, so this skips the rest of the subdirectory.
            Some(name) => (Bound::Included(format!("{name}0")), SHORT_PAGE),
            None => (Bound::Excluded(last.name.clone()), LISTED_BLOBS_MAX),
        };
    }
    let mut common_prefixes = Vec::from_iter(subdirectories.iter().filter_map(|name| path(name)));
    // The blobs of `a-b` sort before those of `a`.
    common_prefixes.sort_unstable();
    Ok(ListResult { common_prefixes, objects, extensions: Extensions::new() })
}

fn name_prefix(directory: Option<&Path>) -> String {
    directory.filter(|directory| !directory.is_root()).map(|directory| format!("{directory}/")).unwrap_or_default()
}

/// The start of `name`, up to the first slash behind `prefix`.
fn subdirectory<'a>(prefix: &str, name: &'a str) -> Option<&'a str> {
    name.get(..prefix.len() + name.strip_prefix(prefix)?.find('/')?)
}

fn object(info: &BlobInfo) -> Option<ObjectMeta> {
    Some(object_meta(path(&info.name)?, info))
}

/// `Path::parse` drops a slash at either end, and the result would then address another blob.
fn path(name: &str) -> Option<Path> {
    let path = Path::parse(name).ok().filter(|path| !path.is_root() && path.as_ref() == name);
    if path.is_none() {
        warn!(name, "skipped_blob_name");
    }
    path
}

/// The most entries that are read of one subdirectory among others. Small ones still share a read.
const SHORT_PAGE: usize = 32;
