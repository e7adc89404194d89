//! Warnings about an upload that wouldn't work as a web site.

use blockraft_client::Client;
use blockraft_files::{AddedEntry, EntryKind};
use blockraft_http::redirects_warnings;
use blockraft_input::shown::escaped;

use crate::output::Output;

/// Warns of a root that is a link, and of mistakes in the root's `_redirects`. The root is the last entry.
pub(super) async fn warn(client: &Client, entries: &[AddedEntry], output: &Output) {
    let Some(root) = entries.last() else { return };
    let shown = |entry: &AddedEntry| escaped(String::from_utf8_lossy(&entry.path)).to_string();
    if root.kind == EntryKind::Link {
        output.warn(format_args!(
            "{} is a symbolic link, and only the link's text was added: name its target, or add a trailing slash if it links to a directory",
            shown(root)
        ));
    }
    let slash = if root.path.is_empty() { "" } else { "/" };
    for warning in redirects_warnings(client, &root.cid).await {
        output.warn(format_args!("{}{slash}{}", shown(root), escaped(warning)));
    }
}
