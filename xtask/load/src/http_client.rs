//! A client for a node's RPC, over HTTP/1.1.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;

/// A client for a single address.
#[derive(Clone, Debug)]
pub(crate) struct HttpClient {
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

    /// Calls a command of the RPC. The body is a [`form`].
    fn post(&self, command: &str, body: Vec<u8>) -> Result<ResponseFuture> {
        let request = Request::post(format!("http://{}/api/v0/{command}", self.address)).header("content-type", FORM);
        Ok(self.client.request(request.body(body.into())?))
    }

    /// Sends a file to a command of the RPC that responds with a size.
    pub(crate) async fn upload(&self, command: &str, content: &[u8]) -> Result<()> {
        let response = self.post(command, form([("f", content)]))?.await?.into_body().collect().await?.to_bytes();
        let text = String::from_utf8_lossy(&response);
        ensure!(text.contains(r#""Size":"#), "{command} was answered with {text}");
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
