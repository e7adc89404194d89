//! Web sites whose root is the target of a reference, and so can change.
//!
//! Each request reads the reference once, and a node without a leader serves the last version that it knows. A site's
//! host name serves only that site, without `/ipfs/CID` or routing.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use blockraft_blocks::Cid;
use blockraft_catalog::Label;
use blockraft_files::BlockAccessError;
use blockraft_input::shell::ShellCommand;
use blockraft_node::{Consistency, Node};

use crate::gateway::error::GatewayError;

/// The current root. A node without a leader takes the last one that it knows; a leader is needed only to confirm that
/// the reference is absent.
pub(crate) async fn root(node: &Node, name: &Label) -> Result<Cid, GatewayError> {
    let read = async |consistency| {
        let reference = node.reference(name.clone(), consistency).await;
        let reference = reference.map_err(|source| BlockAccessError::new("reading the site's reference", source))?;
        Ok::<_, GatewayError>(reference.value.map(|reference| reference.target.0))
    };
    if node.current_leader().is_none()
        && let Some(root) = read(Consistency::Local).await?
    {
        return Ok(root);
    }
    read(Consistency::Linearizable).await?.ok_or_else(|| {
        let add = ShellCommand::new("blockraft add DIRECTORY").option("--ref", name.as_str());
        let text = format!("this site has no content yet: {add}");
        GatewayError::new(StatusCode::NOT_FOUND, text)
    })
}

/// Removes `If-Modified-Since`, so that only the `ETag` decides whether the client's copy is current. After a rollback,
/// the current file has the older date.
pub(crate) fn ignore_dates(request: &mut HeaderMap) {
    request.remove(header::IF_MODIFIED_SINCE);
}

/// Sets `Cache-Control` so that caches revalidate the response after `age`. Without a maximum age, they would also keep
/// redirects and errors.
pub(crate) fn limit_age(response: &mut HeaderMap, age: Duration) {
    response.remove(header::LAST_MODIFIED);
    let control = match age.as_secs() {
        0 => "public, no-cache".to_owned(),
        seconds => format!("public, max-age={seconds}"),
    };
    if response.get(header::CACHE_CONTROL).is_none_or(|control| control != "no-store")
        && let Ok(control) = HeaderValue::try_from(control)
    {
        response.insert(header::CACHE_CONTROL, control);
    }
}
