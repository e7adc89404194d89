//! The answer to a path that a web site lacks, by the site's `_redirects` file.

use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::{Content, cat, open};
use blockraft_graph::path::ContentPath;
use bytes::Bytes;
use futures::TryStreamExt;

use crate::gateway::asked::Asked;
use crate::gateway::content::is_unixfs;
use crate::gateway::origin::redirect;
use crate::gateway::public_blocks::PublicBlocks;
use crate::gateway::query::Query;
use crate::gateway::redirects::{REDIRECTS_BYTES_MAX, Redirects};
use crate::gateway::refusal::Refusal;
use crate::gateway::trail::{Proof, follow};

/// What a rule demands.
#[derive(Debug)]
pub(crate) enum Fallback {
    /// This answer.
    Redirect(Response),
    /// The answer to the changed request, with this status in place of 200.
    Page(StatusCode),
}

/// Applies the first matching rule, if any. A rule that names another page changes `asked`.
pub(crate) async fn fallback(access: &PublicBlocks, asked: &mut Asked) -> Result<Option<Fallback>, Refusal> {
    let Some(text) = rules(access, &asked.path.root).await? else { return Ok(None) };
    let destination = Redirects::parse(&text).and_then(|rules| rules.apply(&asked.path.names));
    let Some(destination) = destination.map_err(|rule| unusable(&rule.to_string()))? else { return Ok(None) };
    let (to, status) = (&destination.to, destination.status);
    if status.is_redirection() {
        return Ok(Some(Fallback::Redirect(redirect(status, &destination.location(asked.spelled_query.as_deref())))));
    }
    let path = format!("ipfs://{}{to}", asked.path.root).parse();
    asked.path = path.map_err(|error| unusable(&format!("{to} is not a valid path in the site: {error}")))?;
    if status != StatusCode::OK {
        file(access, &asked.path).await?;
        // Ranges, conditions and names for downloads were meant for the absent content.
        let conditions =
            [header::IF_MATCH, header::IF_NONE_MATCH, header::IF_MODIFIED_SINCE, header::IF_UNMODIFIED_SINCE];
        for name in conditions.into_iter().chain([header::RANGE]) {
            asked.headers.remove(name);
        }
        asked.query = Query::default();
    }
    Ok(Some(Fallback::Page(status)))
}

/// The text of the `_redirects` file, if the root has one.
async fn rules(access: &PublicBlocks, root: &Cid) -> Result<Option<String>, Refusal> {
    if !is_unixfs(root.codec()) {
        return Ok(None);
    }
    let path = ContentPath { root: root.clone(), names: vec![Bytes::from_static(b"_redirects")] };
    let (cid, bytes) = match file(access, &path).await {
        Err(refusal) if refusal.is_about_a_name() => return Ok(None),
        found => found?,
    };
    if REDIRECTS_BYTES_MAX < bytes {
        let cause = format!("redirects file size cannot exceed {REDIRECTS_BYTES_MAX} bytes, and is {bytes}");
        return Err(unusable(&cause));
    }
    let pieces: Vec<Bytes> = cat(access.clone(), cid, 0..bytes).try_collect().await?;
    // A comment in another encoding does no harm.
    Ok(Some(String::from_utf8_lossy(&pieces.concat()).into_owned()))
}

/// The file at a path with its length, unless the denylist has the file.
async fn file(access: &PublicBlocks, path: &ContentPath) -> Result<(Cid, u64), Refusal> {
    let trail = follow(access, path, Proof::Dropped).await?;
    let denial = access.denial_of(&path.root, &path.names);
    if let Some(denial) = denial.or_else(|| trail.roots.iter().find_map(|cid| access.denial_of_inline(cid))) {
        return Err(Refusal::denied(&denial));
    }
    if is_unixfs(trail.end.codec())
        && let Content::File { bytes } = open(access, &trail.end).await?
    {
        return Ok((trail.end, bytes));
    }
    Err(unusable(&format!("{path} is not a file")))
}

/// Conformance tests look for the first words.
fn unusable(cause: &str) -> Refusal {
    Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, format!("could not parse _redirects: {cause}"))
}
