//! Applies a web site's `_redirects` file to a path that the site doesn't have.

use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::dag::path::ContentPath;
use blockraft_files::{BlockAccess, Content, cat, open};
use bytes::Bytes;
use futures::TryStreamExt;

use crate::gateway::content::{INDEX, is_unixfs};
use crate::gateway::error::GatewayError;
use crate::gateway::origin::redirect;
use crate::gateway::path_traversal::{PathProofMode, follow_in};
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::query::GatewayQuery;
use crate::gateway::redirects::{REDIRECTS_BYTES_MAX, RedirectRules, RedirectTarget};
use crate::gateway::request::GatewayRequest;

/// The action that a matching rule requires.
#[derive(Debug)]
pub(crate) enum RedirectAction {
    /// Send this redirect.
    Redirect(Response),
    /// Serve the rewritten request, with this status instead of 200.
    Page(StatusCode),
}

/// The files of a site, as both the gateway and the deployment check read them.
#[derive(Debug)]
pub(crate) struct SiteFiles<'a, A> {
    blocks: &'a A,
    /// Provides the gateway's denylists and directory cache; `None` outside a gateway.
    gateway: Option<&'a GatewayBlockAccess>,
    root: Cid,
}

/// Applies the first matching `_redirects` rule, if any. A rule that serves another page rewrites `gateway_request`.
pub(crate) async fn fallback(
    access: &GatewayBlockAccess,
    gateway_request: &mut GatewayRequest,
) -> Result<Option<RedirectAction>, GatewayError> {
    let site = SiteFiles { blocks: access, gateway: Some(access), root: gateway_request.path.root.clone() };
    let Some(text) = site.rules().await? else { return Ok(None) };
    let destination = RedirectRules::parse(&text).and_then(|rules| rules.apply(&gateway_request.path.names));
    let Some(destination) = destination.map_err(|rule| unusable(&rule.to_string()))? else { return Ok(None) };
    let status = destination.status;
    if status.is_redirection() {
        return Ok(Some(RedirectAction::Redirect(redirect(
            status,
            &destination.location(gateway_request.raw_query.as_deref()),
        ))));
    }
    gateway_request.path = site.page(&destination).await?;
    if status != StatusCode::OK {
        // Drop the range, the conditions and the download file name: they were meant for the missing content, not for
        // this error page.
        let conditions =
            [header::IF_MATCH, header::IF_NONE_MATCH, header::IF_MODIFIED_SINCE, header::IF_UNMODIFIED_SINCE];
        for name in conditions.into_iter().chain([header::RANGE]) {
            gateway_request.headers.remove(name);
        }
        gateway_request.query = GatewayQuery::default();
    }
    Ok(Some(RedirectAction::Page(status)))
}

impl<'a, A: BlockAccess + Clone> SiteFiles<'a, A> {
    /// Opens the site at `root` for use outside a gateway request.
    pub(crate) const fn new(blocks: &'a A, root: Cid) -> Self {
        Self { blocks, gateway: None, root }
    }

    /// The text of the `_redirects` file, if the root has one.
    pub(crate) async fn rules(&self) -> Result<Option<String>, GatewayError> {
        if !is_unixfs(self.root.codec()) {
            return Ok(None);
        }
        let path = ContentPath { root: self.root.clone(), names: vec![Bytes::from_static(b"_redirects")] };
        let (cid, bytes) = match self.open(&path).await {
            Err(refusal) if refusal.is_about_a_name() => return Ok(None),
            Err(refusal) => return Err(refusal),
            Ok((cid, Some(Content::File { bytes }))) => (cid, bytes),
            Ok(_) => return Err(not_a_file(&path)),
        };
        if bytes > REDIRECTS_BYTES_MAX {
            let cause = format!("redirects file size cannot exceed {REDIRECTS_BYTES_MAX} bytes, and is {bytes}");
            return Err(unusable(&cause));
        }
        let pieces: Vec<Bytes> = cat(self.blocks.clone(), cid, 0..bytes).try_collect().await?;
        // Decode lossily, so that a comment in another encoding doesn't invalidate the file.
        Ok(Some(String::from_utf8_lossy(&pieces.concat()).into_owned()))
    }

    /// The path that a rule leads to. An error page must be a file, or a directory with an index page.
    pub(crate) async fn page(&self, destination: &RedirectTarget) -> Result<ContentPath, GatewayError> {
        let to = &destination.to;
        let status = destination.status;
        let path = format!("ipfs://{}{to}", self.root).parse::<ContentPath>();
        let mut path = path.map_err(|error| unusable(&format!("{to} is not a valid path in the site: {error}")))?;
        if status == StatusCode::OK || status.is_redirection() {
            return Ok(path);
        }
        let mut content = self.open(&path).await?.1;
        if content == Some(Content::Directory) {
            path.names.push(Bytes::from_static(INDEX.as_bytes()));
            content = self.open(&path).await?.1;
        }
        if matches!(content, Some(Content::File { .. })) { Ok(path) } else { Err(not_a_file(&path)) }
    }

    /// The CID at a path, with its content if that is UnixFS. Fails if a denylist has the path.
    pub(crate) async fn open(&self, path: &ContentPath) -> Result<(Cid, Option<Content>), GatewayError> {
        let traversal = follow_in(self.blocks, self.gateway, path, PathProofMode::Dropped).await?;
        if let Some(gateway) = self.gateway {
            let denial = gateway.denial_of(&path.root, &path.names);
            if let Some(denial) =
                denial.or_else(|| traversal.roots.iter().find_map(|cid| gateway.denial_of_inline(cid)))
            {
                return Err(GatewayError::denied(&denial));
            }
        }
        let content =
            if is_unixfs(traversal.end.codec()) { Some(open(self.blocks, &traversal.end).await?) } else { None };
        Ok((traversal.end, content))
    }
}

fn not_a_file(path: &ContentPath) -> GatewayError {
    unusable(&format!("{path} is not a file"))
}

/// The error for an invalid `_redirects` file. The gateway conformance tests match on the first words of its message.
fn unusable(cause: &str) -> GatewayError {
    GatewayError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("could not parse _redirects: {cause}"))
}
