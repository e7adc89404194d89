//! Requests to a node's HTTP server, with uploads that can pause or break off.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;
use xtask::live::reply;

/// A client of one node.
pub(crate) struct HttpClient {
    pub(crate) address: SocketAddr,
    /// A header to append to a request, or empty.
    authorization: String,
}

/// An upload of one file. Dropping the value breaks the connection.
pub(crate) struct Upload {
    stream: TcpStream,
}

/// A complete response.
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

impl HttpClient {
    /// Takes the address from the traces of a node; `None` before the node listens.
    pub(crate) fn from_traces(traces: &str) -> Option<Self> {
        let line = traces.split_inclusive('\n').find(|line| line.contains("serving_http") && line.ends_with('\n'))?;
        let address = line.split_whitespace().find_map(|field| field.strip_prefix("address=")).unwrap();
        Some(Self::at(address.parse().unwrap()))
    }

    pub(crate) const fn at(address: SocketAddr) -> Self {
        Self { address, authorization: String::new() }
    }

    pub(crate) fn with_token(self, token: &str) -> Self {
        Self { authorization: format!(" | Authorization: Bearer {token}"), ..self }
    }

    /// Calls a command of the RPC, such as `pin/ls?type=direct`.
    pub(crate) fn rpc(&self, command: &str) -> Reply {
        self.request(&format!("POST /api/v0/{command}"), None)
    }

    /// Sends a request such as `GET /pins` or `GET / | Host: example.org`.
    pub(crate) fn request(&self, line: &str, body: Option<&Value>) -> Reply {
        let body = body.map(Value::to_string).unwrap_or_default();
        let mut stream = self.send_head(line, body.len(), "application/json");
        stream.write_all(body.as_bytes()).unwrap();
        Reply::read(stream)
    }

    /// Calls a command of the RPC with one file.
    pub(crate) fn upload(&self, command: &str, bytes: &[u8]) -> Reply {
        let mut upload = self.begin_upload(command, bytes.len());
        upload.send(bytes);
        upload.finish()
    }

    pub(crate) fn begin_upload(&self, command: &str, file_bytes: usize) -> Upload {
        let length = PART_HEAD.len() + file_bytes + PART_END.len();
        let stream = self.send_head(&format!("POST /api/v0/{command}"), length, "multipart/form-data; boundary=border");
        let mut upload = Upload { stream };
        upload.send(PART_HEAD);
        upload
    }

    fn send_head(&self, line: &str, length: usize, media_type: &str) -> TcpStream {
        let mut stream = reply::connect(self.address, SILENCE_MAX).unwrap();
        stream.set_write_timeout(Some(SILENCE_MAX)).unwrap();
        let request = format!("{line}{} | Content-Type: {media_type}", self.authorization);
        stream.write_all(reply::request_head(self.address, &request, length).as_bytes()).unwrap();
        stream
    }
}

impl Upload {
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("the node takes the whole upload");
    }

    pub(crate) fn finish(mut self) -> Reply {
        self.send(PART_END);
        Reply::read(self.stream)
    }
}

impl Reply {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// The JSON objects of a response that must be a success, one per line.
    #[track_caller]
    pub(crate) fn done(&self) -> Vec<Value> {
        assert!((200..300).contains(&self.status), "{}: {}", self.status, self.text());
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn read(stream: TcpStream) -> Self {
        let reply::Reply { status, headers, body, has_trailers } = reply::Reply::read(stream, "").unwrap();
        assert!(!has_trailers, "a trailer tells of a failure: {headers:?}");
        Self { status, body }
    }
}

/// The setting that lets a node serve the RPC and `/pins` on a free port.
pub(crate) const HTTP_API: &str = "http_api = \"127.0.0.1:0\"\n";

const PART_HEAD: &[u8] = b"--border\r\nContent-Disposition: form-data; name=\"file\"; filename=\"file\"\r\n\r\n";
const PART_END: &[u8] = b"\r\n--border--\r\n";

const SILENCE_MAX: Duration = Duration::from_secs(60);
