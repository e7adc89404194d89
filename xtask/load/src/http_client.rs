//! A client for a node's gateway and RPC, over HTTP/1.1.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use blockraft_blocks::{Block, Cid, Codec, Multihash};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;

/// A client for a single address.
#[derive(Clone, Debug)]
pub struct HttpClient {
    client: Client<HttpConnector, Full<Bytes>>,
    address: SocketAddr,
}

impl HttpClient {
    /// Connections are used again.
    pub(crate) fn new(address: SocketAddr) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self { client: Client::builder(TokioExecutor::new()).build(connector), address }
    }

    /// Calls a command of the RPC. The body is a [`form`], or empty.
    fn post(&self, command: &str, body: Vec<u8>) -> Result<ResponseFuture> {
        let request = Request::post(format!("http://{}/api/v0/{command}", self.address));
        let request = if body.is_empty() { request } else { request.header("content-type", FORM) };
        Ok(self.client.request(request.body(body.into())?))
    }

    /// Gets a block from the gateway, and hashes the bytes as the native client does.
    pub(crate) async fn block(&self, multihash: Multihash) -> Result<Option<Block>> {
        let url = format!("http://{}/ipfs/{}?format=raw", self.address, Cid::v1(Codec::RAW, multihash));
        let request = Request::get(url).body(Full::default())?;
        let answer = self.client.request(request).await?;
        let status = answer.status();
        let bytes = answer.into_body().collect().await?.to_bytes();
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        ensure!(status.is_success(), "the gateway answered {status}");
        Ok(Some(Block::verify(multihash, bytes)?))
    }

    /// Sends a file to a command of the RPC that answers with a size.
    pub(crate) async fn upload(&self, command: &str, content: &[u8]) -> Result<()> {
        let answer = self.post(command, form([("f", content)]))?.await?.into_body().collect().await?.to_bytes();
        let text = String::from_utf8_lossy(&answer);
        ensure!(text.contains(r#""Size":"#), "{command} was answered with {text}");
        Ok(())
    }

    /// Calls a command of the RPC, and returns once `count` lines have arrived.
    pub(crate) async fn lines(&self, command: &str, count: usize) -> Result<()> {
        let answer = self.post(command, Vec::new())?.await?;
        ensure!(answer.status().is_success(), "{command} was answered with {}", answer.status());
        let mut body = answer.into_body();
        let mut lines = 0;
        while lines < count {
            let frame = body.frame().await.with_context(|| format!("{command} gave {lines} of {count} lines"))??;
            lines += frame.data_ref().map_or(0, |data| data.iter().filter(|byte| **byte == b'\n').count());
        }
        Ok(())
    }
}

/// The body of an upload of files, each with its name.
fn form<'a>(files: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Vec<u8> {
    let head = b"--between-files\r\nContent-Disposition: form-data; name=\"file\"; filename=\"";
    let parts = files.into_iter().flat_map(|(name, bytes)| [head, name.as_bytes(), b"\"\r\n\r\n", bytes, b"\r\n"]);
    Vec::from_iter(parts.chain([b"--between-files--\r\n".as_slice()])).concat()
}

/// The content type of a [`form`].
const FORM: &str = "multipart/form-data; boundary=between-files";
