//! Directories as plain HTML pages.

use axum::http::StatusCode;
use axum::response::Response;
use blockraft_files::dag::entry::Entry;
use blockraft_files::list;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::gateway::conditions::unmet;
use crate::gateway::error::GatewayError;
use crate::gateway::html::{CLOSING, directory, encode, escape, gateway, opening, page_headers, visible};
use crate::gateway::path_traversal::PathTraversal;
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::request::{GatewayRequest, ResponseBodyPresence};
use crate::gateway::streamed::{streamed, unsent};

/// Lists the directory at the end of the path, however long it is.
pub(crate) async fn listing(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
) -> Result<Response, GatewayError> {
    let headers = page_headers(gateway_request, traversal, "DirIndex");
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    if gateway_request.wants == ResponseBodyPresence::HeadersOnly {
        return Ok(headers.finish(StatusCode::OK, unsent()));
    }
    let mut entries = list(access.clone(), traversal.end.clone()).fuse();
    // Read the first entry now, because the status can report an error only before the first byte is sent.
    let first = entries.try_next().await?;
    let dir = escape(&directory(gateway_request));
    let gateway = gateway(gateway_request);
    let mut head = opening(gateway_request, "Index of")
        + "<table>\n<tr><th>Name</th><th>CID</th><th>DAG size in bytes</th></tr>\n";
    if !gateway_request.requested_names().is_empty() {
        head += &format!("<tr><td><a href=\"{dir}..\">..</a></td></tr>\n");
    }
    let rows = stream::iter(first.map(Ok)).chain(entries);
    let rows = rows.map_ok(move |entry| Bytes::from(row(&entry, &dir, gateway.as_deref())));
    let text = |text: String| stream::once(async { Ok(Bytes::from(text)) });
    let page = text(head).chain(rows).chain(text(format!("</table>\n{CLOSING}")));
    Ok(headers.finish(StatusCode::OK, streamed(page)))
}

fn row(Entry { name, cid, total_size }: &Entry, dir: &str, gateway: Option<&str>) -> String {
    let address = encode(name);
    let text = visible(&String::from_utf8_lossy(name));
    // Percent-encode the name a second time, as Kubo does; the gateway conformance tests require it.
    let file_name = encode(address.as_bytes());
    let cid = gateway.map_or_else(
        || cid.to_string(),
        |gateway| {
            format!(
                "<a class=\"ipfs-hash\" translate=\"no\" href=\"{gateway}/ipfs/{cid}?filename={file_name}\">{cid}</a>"
            )
        },
    );
    format!("<tr><td><a href=\"{dir}{address}\">{text}</a></td><td>{cid}</td><td>{total_size}</td></tr>\n")
}
