//! A client that sees each header, and how a response ends.

use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// A server's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TestResponse {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
    pub(crate) ending: Ending,
    pub(crate) trailers: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Whole,
    CutOff,
}

/// Sends a request with headers such as `Accept: text/html`, and reads the whole response.
pub(crate) async fn ask(address: SocketAddr, method: &str, target: &str, headers: &[&str]) -> TestResponse {
    let stream = TcpStream::connect(address).await.unwrap();
    exchange(stream, method, request(method, target, headers).as_bytes()).await
}

/// Sends a request as it is.
pub(crate) async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    method: &str,
    request: &[u8],
) -> TestResponse {
    // The server may refuse a request before its end.
    let _refused = stream.write_all(request).await;
    let _flushed = stream.flush().await;
    let mut bytes = Vec::new();
    // A reset connection is an end as well.
    let _ended = stream.read_to_end(&mut bytes).await;
    TestResponse::read(&bytes, method)
}

pub(crate) fn request(method: &str, target: &str, headers: &[&str]) -> String {
    let host = if headers.iter().any(|header| header.starts_with("Host:")) { "" } else { "Host: localhost\r\n" };
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    format!("{method} {target} HTTP/1.1\r\n{host}Connection: close\r\n{headers}\r\n")
}

impl TestResponse {
    pub(crate) fn read(bytes: &[u8], method: &str) -> Self {
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n").expect("an answer with headers");
        let mut lines = str::from_utf8(&bytes[..end]).unwrap().split("\r\n");
        let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let headers = lines.map(|line| {
            let (name, value) = line.split_once(':').unwrap();
            (name.to_ascii_lowercase(), value.trim().to_owned())
        });
        let headers = headers.collect();
        let body = Vec::new();
        let trailers = String::new();
        let mut response = Self { status, headers, body, ending: Ending::Whole, trailers };
        let sent = &bytes[end + 4..];
        if method == "HEAD" {
            assert!(sent.is_empty(), "an answer to HEAD has no body");
        } else if response.header("transfer-encoding") == Some("chunked") {
            response.read_chunks(sent);
        } else {
            response.body = sent.to_vec();
            let length = response.header("content-length").map_or(sent.len(), |length| length.parse().unwrap());
            response.ending = if sent.len() == length { Ending::Whole } else { Ending::CutOff };
        }
        response
    }

    fn read_chunks(&mut self, mut sent: &[u8]) {
        self.ending = Ending::CutOff;
        while let Some(end) = sent.windows(2).position(|two| two == b"\r\n") {
            let length = usize::from_str_radix(str::from_utf8(&sent[..end]).unwrap(), 16).unwrap();
            sent = &sent[end + 2..];
            if length == 0 {
                self.trailers = String::from_utf8_lossy(sent).into_owned();
                self.ending = Ending::Whole;
                return;
            }
            self.body.extend_from_slice(&sent[..length.min(sent.len())]);
            sent = sent.get(length + 2..).unwrap_or_default();
        }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    #[track_caller]
    pub(crate) fn assert_headers(&self, expected: &[(&str, &str)]) {
        for (name, value) in expected {
            assert_eq!(self.header(name), Some(*value), "{name}");
        }
    }

    pub(crate) fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap()
    }
}
