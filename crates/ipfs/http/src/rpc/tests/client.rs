//! A node in memory behind a socket, and a client that shows every byte.

use std::net::SocketAddr;
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_node::Node;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::handler_state::HttpConfig;
use crate::server::Server;
use crate::tests::client::{self, Ending};
use crate::tests::site::{COMPLETE_RESPONSES, node_with};

/// A served node.
pub(crate) struct Served {
    pub(crate) node: Node,
    pub(crate) address: SocketAddr,
}

/// A response that has been read to its end.
#[derive(Clone, Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: u16,
    /// The headers, in lower case.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
    /// Whether the body ended as announced.
    pub(crate) is_whole: bool,
    pub(crate) trailers: String,
}

pub(crate) async fn serve() -> Served {
    serve_from(Arc::default()).await
}

pub(crate) async fn serve_from(blocks: Arc<MemoryStore>) -> Served {
    serve_with(node_with(1, blocks).await, HttpConfig::new("0.7.0")).await
}

pub(crate) async fn serve_with(node: Node, mut config: HttpConfig) -> Served {
    config.release_for_kubo = Some("0.40.1".to_owned());
    config.api = Some("127.0.0.1:0".parse().unwrap());
    config.response_timeouts = COMPLETE_RESPONSES;
    let server = Server::bind(node.clone(), config).await.unwrap();
    let address = server.api_address().unwrap();
    tokio::spawn(server.run());
    Served { node, address }
}

impl Served {
    /// Posts a command without an upload.
    pub(crate) async fn post(&self, command: &str) -> TestResponse {
        self.send("POST", command, "", b"").await
    }

    /// Posts files, in the form of most clients. A name may be empty.
    pub(crate) async fn upload(&self, command: &str, files: &[(&str, &[u8])]) -> TestResponse {
        let mut body = Vec::new();
        for (name, content) in files {
            let kind = if name.ends_with('/') { "application/x-directory" } else { "application/octet-stream" };
            let name = name.trim_end_matches('/');
            let head = format!(
                "--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"\r\nContent-Type: {kind}\r\n\r\n"
            );
            body.extend_from_slice(head.as_bytes());
            body.extend_from_slice(content);
            body.extend_from_slice(b"\r\n");
        }
        body.extend_from_slice(b"--line--\r\n");
        self.send("POST", command, "Content-Type: multipart/form-data; boundary=line\r\n", &body).await
    }

    pub(crate) async fn send(&self, method: &str, command: &str, headers: &str, body: &[u8]) -> TestResponse {
        let host = if headers.contains("Host:") { String::new() } else { format!("Host: {}\r\n", self.address) };
        let length = body.len();
        let head = format!(
            "{method} /api/v0/{command} HTTP/1.1\r\n{host}Connection: close\r\nContent-Length: {length}\r\n{headers}\r\n"
        );
        self.exchange(&[head.as_bytes(), body].concat()).await
    }

    /// Sends bytes as they are, and reads up to the end of the connection.
    pub(crate) async fn exchange(&self, request: &[u8]) -> TestResponse {
        let (mut reader, mut writer) = TcpStream::connect(self.address).await.unwrap().into_split();
        let mut response = Vec::new();
        // The node may refuse a request before its end.
        let (_written, _read) = tokio::join!(writer.write_all(request), reader.read_to_end(&mut response));
        TestResponse::read(&response)
    }
}

impl TestResponse {
    fn read(bytes: &[u8]) -> Self {
        let client::TestResponse { status, headers, body, ending, trailers } =
            client::TestResponse::read(bytes, "POST");
        let head = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n").to_lowercase()).collect();
        Self { status, head, body, is_whole: ending == Ending::Whole, trailers }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.body.clone()).unwrap()
    }

    /// The only line of a response without an error.
    pub(crate) fn json(&self) -> Value {
        let lines = self.lines();
        assert_eq!(lines.len(), 1, "{self:?}");
        lines.into_iter().next().unwrap()
    }

    pub(crate) fn lines(&self) -> Vec<Value> {
        assert!(self.status == 200 && self.is_whole, "{} {}", self.status, self.text());
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// The message of a failed command.
    pub(crate) fn failure(&self) -> String {
        assert!(matches!(self.status, 400 | 500), "{} {}", self.status, self.text());
        let error: Value = serde_json::from_slice(&self.body).unwrap();
        assert_eq!(error["Type"], "error");
        error["Message"].as_str().unwrap().to_owned()
    }
}
