//! Warnings about an upload that wouldn't work as a web site.

use blockraft_client::Client;
use blockraft_files::{AddedEntry, EntryKind, cat};
use blockraft_http::{REDIRECTS_BYTES_MAX, redirects_mistakes};
use blockraft_input::shown::escaped;
use bytes::Bytes;
use futures::TryStreamExt;

use crate::exit::causes;
use crate::output::Output;

/// Warns of a root that is a link, and of mistakes in the root's `_redirects`. The root is the last entry.
pub(super) async fn warn(client: &Client, entries: &[AddedEntry], output: &Output) {
    let Some(root) = entries.last() else { return };
    let shown = |entry: &AddedEntry| escaped(String::from_utf8_lossy(&entry.path)).to_string();
    if root.kind == EntryKind::Link {
        output.warn(format_args!(
            "{} is a symbolic link, and only the link's text was added: name its target, or put a slash behind a link to a folder",
            shown(root)
        ));
    }
    let path = if root.path.is_empty() { RULES.to_vec() } else { [&root.path[..], RULES].join(&b'/') };
    let Some(rules) = entries.iter().find(|entry| entry.path == path) else { return };
    let name = shown(rules);
    let mistakes = match rules.kind {
        // The file on disk may have changed since.
        EntryKind::File => {
            let pieces = cat(client.clone(), rules.cid.clone(), 0..REDIRECTS_BYTES_MAX + 1);
            match pieces.try_collect::<Vec<Bytes>>().await {
                Ok(pieces) => redirects_mistakes(&pieces.concat()),
                Err(error) => return output.warn(format_args!("{name} wasn't checked: {}", causes(&error))),
            }
        }
        EntryKind::Folder | EntryKind::Link => vec!["put a plain file in its place".to_owned()],
    };
    for mistake in mistakes.iter().take(SHOWN_MAX) {
        output.warn(format_args!("{name} would break a site: {mistake}"));
    }
    if SHOWN_MAX < mistakes.len() {
        output.warn(format_args!("{name} has {} wrong lines in all", mistakes.len()));
    }
}

const RULES: &[u8] = b"_redirects";
const SHOWN_MAX: usize = 10;
