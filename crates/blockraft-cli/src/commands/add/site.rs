//! Checks that an upload for a reference would work as a web site.

use blockraft_client::Client;
use blockraft_files::{AddedEntry, EntryKind};
use blockraft_http::redirects_warnings;
use blockraft_input::escape::escaped;

use crate::exit::CommandError;
use crate::output::Output;

/// Fails if the uploaded root, which is the last of `entries`, is a symbolic link: a web site would serve the link's
/// text instead of its target.
pub(super) fn refuse_link(entries: &[AddedEntry]) -> Result<(), CommandError> {
    let Some(link) = entries.last().filter(|root| root.kind == EntryKind::Link) else { return Ok(()) };
    Err(CommandError::usage(format!("{} is a symbolic link, so the reference wasn't changed", shown(link)))
        .hint("name the link's target, or add a trailing slash if it links to a directory"))
}

/// Warns of errors in the `_redirects` file in the root directory of the upload.
pub(super) async fn warn(client: &Client, entries: &[AddedEntry], output: &Output) {
    let Some(root) = entries.last() else { return };
    let slash = if root.path.is_empty() { "" } else { "/" };
    for warning in redirects_warnings(client, &root.cid).await {
        output.warn(format_args!("{}{slash}{}", shown(root), escaped(warning)));
    }
}

fn shown(entry: &AddedEntry) -> String {
    escaped(String::from_utf8_lossy(&entry.path)).to_string()
}
