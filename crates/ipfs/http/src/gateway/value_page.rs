//! Blocks of dag-json and dag-cbor as plain HTML pages, with links to follow.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::Response;
use blockraft_blocks::Codec;
use blockraft_files::BlockAccess;
use blockraft_files::dag::codec;
use blockraft_files::dag::value::Value;
use blockraft_files::internal::decode_offloaded;

use crate::gateway::block::read;
use crate::gateway::conditions::unmet;
use crate::gateway::error::GatewayError;
use crate::gateway::headers::is_download;
use crate::gateway::html::{CLOSING, add_slash, gateway, opening, page_headers, visible};
use crate::gateway::path_traversal::PathTraversal;
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::request::GatewayRequest;

/// Whether a browser asks to see a block of the codec.
pub(crate) fn wants_page(gateway_request: &GatewayRequest, codec: Codec) -> bool {
    let mut accepted = gateway_request.headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    matches!(codec, Codec::DAG_JSON | Codec::DAG_CBOR)
        && !is_download(gateway_request)
        && accepted.any(|value| value.contains("text/html"))
}

/// Shows the block at the end of the path.
pub(crate) async fn value_page(
    access: &GatewayBlockAccess,
    gateway_request: &GatewayRequest,
    traversal: &PathTraversal,
) -> Result<Response, GatewayError> {
    let cid = &traversal.end;
    let codec = traversal.end.codec();
    let bytes = read(access, cid).await?;
    if !gateway_request.is_directory() {
        return Ok(add_slash(gateway_request));
    }
    let mut headers = page_headers(gateway_request, traversal, "DagIndex");
    // Don't mark the page as cacheable: a cache that ignores `Vary` would give it to clients that ask for the block.
    headers.remove(&header::CACHE_CONTROL);
    if let Some(status) = unmet(&gateway_request.headers, &headers) {
        return Ok(headers.unmet(status));
    }
    let mut page =
        IpldValueHtmlPage { text: opening(gateway_request, "Value of"), gateway: gateway(gateway_request), depth: 0 };
    page.text += &format!(
        "<p>{cid} is a block of {codec}. Get it as <a href=\"?format={codec}\">{codec}</a> or \
         <a href=\"?format=raw\">raw</a>, or with all linked blocks as a <a href=\"?format=car\">CAR file</a>.</p>\n"
    );
    let text = decode_offloaded(bytes.len(), move || {
        match codec::decode(codec, &bytes) {
            Ok(value) => page.show(&value),
            Err(error) => page.text += &visible(&GatewayError::of(StatusCode::OK, &error).text),
        }
        page.text + "\n" + CLOSING
    });
    let text = text.await;
    Ok(headers.finish(StatusCode::OK, Body::from(access.memory_budget().charge(text.len()).attach_parked(text.into()))))
}

struct IpldValueHtmlPage {
    text: String,
    gateway: Option<String>,
    /// The nesting depth of the open lists.
    depth: usize,
}

impl IpldValueHtmlPage {
    fn show(&mut self, value: &Value) {
        let text = match value {
            Value::List(items) if !items.is_empty() => return self.show_all(items.iter().enumerate()),
            Value::Map(map) if !map.entries().is_empty() => {
                return self.show_all(map.entries().iter().map(|(name, value)| (name, value)));
            }
            Value::List(_) => "[]".to_owned(),
            Value::Map(_) => "{}".to_owned(),
            Value::Null => "null".to_owned(),
            Value::Bool(truth) => truth.to_string(),
            Value::Integer(number) => number.to_string(),
            Value::Float(number) => format!("{number:?}"),
            Value::Text(text) => format!("<q>{}</q>", visible(text)),
            Value::Bytes(bytes) => format!("bytes <code>{}</code>", multibase::Base::Base16Lower.encode(bytes)),
            Value::Link(cid) => match &self.gateway {
                Some(gateway) => format!("<a href=\"{gateway}/ipfs/{cid}\">{cid}</a>"),
                None => cid.to_string(),
            },
            Value::ForeignLink(cid) => visible(&cid.to_string()),
        };
        self.text += &text;
    }

    fn show_all<'v>(&mut self, entries: impl Iterator<Item = (impl ToString, &'v Value)>) {
        self.text += "<ul>\n";
        self.depth += 1;
        for (name, value) in entries {
            if self.text.len() > PAGE_BYTES || self.depth > DEPTH_MAX {
                self.text += "<li>… and more</li>\n";
                break;
            }
            self.text += &format!("<li><b>{}</b>: ", visible(&name.to_string()));
            self.show(value);
            self.text += "</li>\n";
        }
        self.depth -= 1;
        self.text += "</ul>";
    }
}

/// Once the page has this length, no more entries are shown.
const PAGE_BYTES: usize = 1 << 20;

const DEPTH_MAX: usize = 64;
