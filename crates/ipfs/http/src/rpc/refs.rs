//! Links and names: `refs`, `refs/local` and `resolve`.

use axum::response::Response;
use blockraft_blocks::{Cid, Codec};
use blockraft_node::Consistency;
use serde_json::json;

use crate::rpc::block::size_of;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::error::RpcError;
use crate::rpc::follow::{follow, readable_at};
use crate::rpc::link_walk::{LinkWalk, RepeatedLinkPolicy};
use crate::rpc::output::StreamFormat;

pub(crate) async fn refs(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let access = call.access();
    let unique =
        if call.query.flag("unique", false)? { RepeatedLinkPolicy::Skipped } else { RepeatedLinkPolicy::Followed };
    let depth_max = match (call.query.flag("recursive", false)?, call.query.text("max-depth")) {
        (false, _) => 1,
        (true, None | Some("" | "-1")) => u64::MAX,
        (true, Some(_)) => call.query.number("max-depth")?.unwrap_or(u64::MAX),
    };
    let form = match (call.query.flag("edges", false)?, call.query.text("format")) {
        (true, None | Some("" | "<dst>" | EDGES)) => EDGES.to_owned(),
        (true, Some(_)) => return Err(RpcError::bad_request("using format argument with edges is not allowed")),
        (false, None | Some("")) => "<dst>".to_owned(),
        (false, Some(form)) => form.to_owned(),
    };
    if form.matches(LINK_NAME).count() > LINK_NAMES_MAX {
        return Err(RpcError::bad_request(format!("option format has {LINK_NAME} more than {LINK_NAMES_MAX} times")));
    }
    let mut roots = Vec::new();
    for path in call.query.some_arguments()? {
        let root = readable_at(&access, &path).await?;
        // Check that the root exists: the walk doesn't read blocks whose codec has no links, and wouldn't notice.
        size_of(call.node(), &root).await?;
        roots.push(root);
    }
    call.stream(StreamFormat::Lines, |output| async move {
        let mut walk = LinkWalk::new(access.node, unique, depth_max).filtered(access.filter);
        if form.contains(LINK_NAME) {
            walk = walk.with_names();
        }
        for root in roots {
            walk.begin(&root)?;
            while let Some(found) = walk.next().await? {
                let Some(parent) = found.parent else { continue };
                let shown = form.replace("<src>", &text.text(&parent)).replace("<dst>", &text.text(&found.cid));
                let shown = shown.replace(LINK_NAME, &String::from_utf8_lossy(&found.name));
                output.line(&json!({ "Ref": shown, "Err": "" })).await?;
            }
        }
        Ok(())
    })
    .await
}

/// Handles `refs/local`, which lists all stored blocks. Blocks are stored without a codec, so all are listed as raw, as
/// in Kubo.
pub(crate) async fn local(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.cid_text()?;
    let node = call.node().clone();
    call.stream(StreamFormat::Lines, |output| async move {
        let mut after = None;
        loop {
            let page = node.list_present(after, PAGE, Consistency::default()).await?.value;
            for (multihash, _) in page.entries {
                output.line(&json!({ "Ref": text.text(&Cid::v1(Codec::RAW, multihash)), "Err": "" })).await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    })
    .await
}

pub(crate) async fn resolve(call: RpcCall) -> Result<Response, RpcError> {
    let path = call.query.argument()?;
    if path.starts_with("/ipns/") && call.node().swarm().is_some() && !call.query.flag("recursive", true)? {
        return Err(RpcError::bad_request("a name is always resolved recursively; leave the option recursive out"));
    }
    let target = follow(&call.access(), path).await?;
    let steps: String = target.steps.iter().flat_map(|step| ["/", step]).collect();
    Ok(json(&json!({ "Path": format!("/ipfs/{}{steps}", call.cid_text()?.text(&target.cid)) })))
}

const EDGES: &str = "<src> -> <dst>";
const LINK_NAME: &str = "<linkname>";

/// How often the format may contain `<linkname>`. This limits the line length, since a name may be as long as a block.
const LINK_NAMES_MAX: usize = 4;

/// The number of blocks in one catalog read.
const PAGE: usize = 1_000;
