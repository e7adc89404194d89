//! A client for a node's gateway and RPC, over HTTP/1.1.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use blockraft_blocks::{Block, Cid, Codec, Multihash};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

/// A client for a single address. Connections are used again.
#[derive(Clone, Debug)]
pub struct HttpClient {
    client: Client<HttpConnector, Full<Bytes>>,
    address: SocketAddr,
}

impl HttpClient {
    pub(crate) fn new(address: SocketAddr) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self { client: Client::builder(TokioExecutor::new()).build(connector), address }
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
        let head = "--end-of-file\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n";
        let request = Request::post(format!("http://{}/api/v0/{command}", self.address))
            .header("content-type", "multipart/form-data; boundary=end-of-file")
            .body([head.as_bytes(), content, b"\r\n--end-of-file--\r\n"].concat().into())?;
        let answer = self.client.request(request).await?.into_body().collect().await?.to_bytes();
        let text = String::from_utf8_lossy(&answer);
        ensure!(text.contains(r#""Size":"#), "{command} was answered with {text}");
        Ok(())
    }

    /// Calls a command of the RPC, and returns once `count` lines have arrived.
    pub(crate) async fn lines(&self, command: &str, count: usize) -> Result<()> {
        let request = Request::post(format!("http://{}/api/v0/{command}", self.address)).body(Full::default())?;
        let answer = self.client.request(request).await?;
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
