//! Directories as plain HTML pages.

use axum::http::StatusCode;
use axum::response::Response;
use blockraft_files::dag::entry::Entry;
use blockraft_files::list;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::gateway::request::{GatewayRequest, BodyMode};
use crate::gateway::conditions::unmet;
use crate::gateway::html::{CLOSING, encode, escape, folder, gateway, opening, page_headers, visible};
use crate::gateway::public_blocks::PublicBlocks;
use crate::gateway::error::GatewayError;
use crate::gateway::streamed::{streamed, unsent};
use crate::gateway::path_traversal::PathTraversal;

/// Lists the directory at the end of the path, however long it is.
pub(crate) async fn listing(access: &PublicBlocks, asked: &GatewayRequest, trail: &PathTraversal) -> Result<Response, GatewayError> {
    let headers = page_headers(asked, trail, "DirIndex");
    if let Some(status) = unmet(&asked.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    if asked.wants == BodyMode::HeadersOnly {
        return Ok(headers.finish(StatusCode::OK, unsent()));
    }
    let mut entries = list(access.clone(), trail.end.clone()).fuse();
    // A status can tell of a fault only in front of the first byte.
    let first = entries.try_next().await?;
    let (folder, gateway) = (escape(&folder(asked)), gateway(asked));
    let mut head =
        opening(asked, "Index of") + "<table>\n<tr><th>Name</th><th>CID</th><th>DAG size in bytes</th></tr>\n";
    if !asked.spelled_names().is_empty() {
        head += &format!("<tr><td><a href=\"{folder}..\">..</a></td></tr>\n");
    }
    let rows = stream::iter(first.map(Ok)).chain(entries);
    let rows = rows.map_ok(move |entry| Bytes::from(row(&entry, &folder, gateway.as_deref())));
    let text = |text: String| stream::once(async { Ok(Bytes::from(text)) });
    let page = text(head).chain(rows).chain(text(format!("</table>\n{CLOSING}")));
    Ok(headers.finish(StatusCode::OK, streamed(page)))
}

fn row(Entry { name, cid, total_size }: &Entry, folder: &str, gateway: Option<&str>) -> String {
    let (address, text) = (encode(name), visible(&String::from_utf8_lossy(name)));
    // Kubo encodes the name twice here, and the conformance tests of gateways demand it.
    let file_name = encode(address.as_bytes());
    let cid = gateway.map_or_else(
        || cid.to_string(),
        |gateway| {
            format!(
                "<a class=\"ipfs-hash\" translate=\"no\" href=\"{gateway}/ipfs/{cid}?filename={file_name}\">{cid}</a>"
            )
        },
    );
    format!("<tr><td><a href=\"{folder}{address}\">{text}</a></td><td>{cid}</td><td>{total_size}</td></tr>\n")
}
