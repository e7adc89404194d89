//! Reads and parses one version of a long denylist, while the member serves with the previous version.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::Path;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_node::{Consistency, Node};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::cluster_settings::cache::{LongDenylist, PLACEHOLDER};
use crate::cluster_settings::list_file::{DenylistBlockFile, DenylistTextLayout, appended};

/// The data that a member needs to load one version of a long denylist.
pub(super) struct DenylistLoadInput {
    pub(super) key: String,
    /// The denylist's value in the catalog.
    pub(super) value: String,
    /// Represents this version in the member's settings cache. It contains the hash of `value`.
    pub(super) placeholder: String,
    index: String,
}

impl DenylistLoadInput {
    pub(super) fn new(key: &str, value: String, index: &str) -> Self {
        let placeholder = format!("{PLACEHOLDER}{}", Multihash::of(HashCode::Sha2_256, value.as_bytes()));
        Self { key: key.to_owned(), value, placeholder, index: index.to_owned() }
    }

    /// Returns the rules to enforce as a separate denylist until this version is loaded: its appended rules, plus the
    /// `earlier` interim rules, which may have moved into the new file.
    pub(super) fn interim_rules(&self, earlier: &str) -> String {
        let appended = appended(&self.value);
        let repeated: BTreeSet<&str> = appended.lines().collect();
        let lines = earlier.lines().filter(|line| !repeated.contains(line)).chain(appended.lines());
        lines.flat_map(|line| [line, "\n"]).collect()
    }

    /// Loads the denylist, or returns an error message. `block_time` is the timeout for reading one block.
    pub(super) async fn run(&self, node: &Node, data_dir: &Path, block_time: Duration) -> Result<LongDenylist, String> {
        let layout = DenylistTextLayout::of(&self.value, &self.index).ok_or(DAMAGED)?;
        let (sender, mut pages) = mpsc::channel(PAGES_MAX);
        let dir = data_dir.to_owned();
        let key = self.key.clone();
        let parsed =
            spawn_blocking(move || LongDenylist::read(&dir, &key, core::iter::from_fn(|| pages.blocking_recv())));
        let (sent, parsed) = tokio::join!(Box::pin(send_text(node, layout, sender, block_time)), parsed);
        sent?;
        parsed.ok().flatten().ok_or_else(|| DAMAGED.to_owned())
    }
}

async fn send_text(
    node: &Node,
    layout: DenylistTextLayout<'_>,
    pages: mpsc::Sender<Vec<u8>>,
    block_time: Duration,
) -> Result<(), String> {
    for page in layout.before.as_bytes().chunks(PAGE_BYTES) {
        let _unless_unwanted = pages.send(page.to_vec()).await;
    }
    for chunk in layout.chunks {
        let read = timeout(block_time, node.get(chunk, Consistency::Local)).await;
        let read = read.map_err(|_| format!("has a block that wasn't read within {block_time:?}"))?;
        let block = read.map_err(|error| format!("has an unavailable block: {error}"))?.value.ok_or(DAMAGED)?;
        let _unless_unwanted = pages.send(DenylistBlockFile::text_of(&block).to_vec()).await;
    }
    if !layout.after.is_empty() {
        let _unless_unwanted = pages.send(format!("\n{}", layout.after).into_bytes()).await;
    }
    Ok(())
}

/// The key of a list's [interim rules](DenylistLoadInput::interim_rules) in the member's settings cache.
pub(super) fn interim_key(key: &str) -> String {
    format!("{key}:appended")
}

pub(super) const DAMAGED: &str = "is damaged, or from a newer release: set it again";

/// The maximum number of pages that are buffered between reading a value and parsing it.
pub(super) const PAGES_MAX: usize = 4;

const PAGE_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::DenylistLoadInput;
    use crate::cluster_settings::list_file::DenylistBlockFile;

    #[test]
    fn interim_rules_outlast_a_replacement_and_are_not_repeated() {
        let file = DenylistBlockFile::split("#", [1; 16]).0.value();
        let rules = |appended: &str, earlier| {
            DenylistLoadInput::new("", format!("{file}{appended}"), "").interim_rules(earlier)
        };
        assert_eq!(rules("", ""), "");
        assert_eq!(rules("/ipns/a.test\n/ipns/b.test", "/ipns/a.test\n"), "/ipns/a.test\n/ipns/b.test\n");
        assert_eq!(rules("/ipns/c.test", "/ipns/a.test\n"), "/ipns/a.test\n/ipns/c.test\n");
    }
}
