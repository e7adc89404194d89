//! The HTTP client of end-to-end tests, which sends a request exactly as written and never repeats it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub status: u16,
    /// By name in lower case. The values of a repeated header are joined by commas.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
    /// Trailers report a failure. They are among the `headers`.
    pub has_trailers: bool,
}

impl Reply {
    /// Sends a request such as `GET /path | Name: value` to `gateway`, whatever its `Host` says.
    pub fn fetch(gateway: SocketAddr, request: &str) -> Result<Self> {
        let host = if request.contains(" | Host:") { "" } else { " | Host: 127.0.0.1:8080" };
        Self::send(gateway, &format!("{request}{host}"), &[], TIMEOUT)
    }

    /// Sends such a request with a body. The default `Host` is `server`.
    pub fn send(server: SocketAddr, request: &str, body: &[u8], time_limit: Duration) -> Result<Self> {
        let mut stream = connect(server, time_limit)?;
        // Kubo refuses some uploads before their end.
        let _refused = stream.write_all(&[request_head(server, request, body.len()).as_bytes(), body].concat());
        Self::read(stream, request)
    }

    /// Reads the reply to `request` from a connection that ends with it.
    pub fn read(stream: impl Read, request: &str) -> Result<Self> {
        let mut from = BufReader::new(stream.take(BYTES_MAX));
        let mut reply = Self::head(&mut from)?;
        if request.starts_with("HEAD ") {
            from.read_to_end(&mut reply.body).context("can't read the body")?;
        } else {
            reply.read_body(&mut from)?;
        }
        Ok(reply)
    }

    /// Reads a reply from a connection that stays open.
    pub fn next(from: &mut impl BufRead) -> Result<Self> {
        let mut reply = Self::head(from)?;
        let length = reply.header("content-length").parse().unwrap_or(BYTES_MAX);
        reply.read_body(&mut from.take(length))?;
        Ok(reply)
    }

    /// Reads the body behind the head, from a connection that ends with the reply.
    fn read_body(&mut self, from: &mut impl BufRead) -> Result<()> {
        if self.header("transfer-encoding") == "chunked" {
            self.body = chunks(from)?;
            self.has_trailers = !from.fill_buf()?.starts_with(b"\r");
            self.read_headers(from)?;
        } else {
            from.read_to_end(&mut self.body).context("can't read the body")?;
        }
        Ok(())
    }

    pub fn head(from: &mut impl BufRead) -> Result<Self> {
        let status = line(from)?.split(' ').nth(1).and_then(|status| status.parse().ok()).context("no status")?;
        let mut reply = Self { status, ..Self::default() };
        reply.read_headers(from)?;
        Ok(reply)
    }

    /// Reads headers or trailers, up to the empty line.
    fn read_headers(&mut self, from: &mut impl BufRead) -> Result<()> {
        while let Some((name, value)) = line(from)?.split_once(':') {
            let joined = self.headers.entry(name.to_lowercase()).or_default();
            joined.push_str(if joined.is_empty() { "" } else { ", " });
            joined.push_str(value.trim());
        }
        Ok(())
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Empty for an absent header.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

/// Whether the node at `api` responds to `/ready` with status 200.
pub fn is_ready(api: SocketAddr, timeout: Duration) -> bool {
    Reply::send(api, "GET /ready", &[], timeout).is_ok_and(|reply| reply.status == 200)
}

/// The sum of a server's metric over its labels.
pub fn metric(server: SocketAddr, name: &str) -> Result<f64> {
    let text = Reply::send(server, "GET /metrics", &[], TIMEOUT)?.text();
    let lines = text.lines().filter(|line| line.split([' ', '{']).next() == Some(name));
    let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    values.reduce(|sum, value| sum + value).with_context(|| format!("{server} has no metric {name}"))
}

/// A [`form`] with a single file.
pub fn file_form(bytes: &[u8]) -> Vec<u8> {
    form([("f".to_owned(), None, bytes)])
}

/// The body of a request with the header [`FORM`]. Each part has a file name, an optional content type, and bytes.
pub fn form<'a>(parts: impl IntoIterator<Item = (String, Option<&'a str>, &'a [u8])>) -> Vec<u8> {
    let mut body = Vec::new();
    let boundary = FORM.rsplit('=').next().unwrap_or_default();
    for (name, kind, bytes) in parts {
        let head = format!("--{boundary}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"\r\n");
        let kind = kind.map(|kind| format!("Content-Type: {kind}\r\n")).unwrap_or_default();
        body.extend([head.as_bytes(), kind.as_bytes(), b"\r\n", bytes, b"\r\n"].concat());
    }
    body.extend(format!("--{boundary}--\r\n").bytes());
    body
}

pub fn connect(server: SocketAddr, timeout: Duration) -> Result<TcpStream> {
    let stream = TcpStream::connect(server).context("can't connect")?;
    stream.set_read_timeout(Some(timeout))?;
    Ok(stream)
}

/// The head of a request as in [`Reply::send`], for a body of `length` bytes. The default version is HTTP/1.1.
pub fn request_head(server: SocketAddr, request: &str, length: usize) -> String {
    let mut lines = Vec::from_iter(request.split(" | ").map(String::from));
    lines[0] += if request.contains(" HTTP/1.0") { "" } else { " HTTP/1.1" };
    lines.extend((!request.contains(" | Host:")).then(|| format!("Host: {server}")));
    lines.extend((length > 0).then(|| format!("Content-Length: {length}")));
    lines.join("\r\n") + "\r\nConnection: close\r\n\r\n"
}

fn chunks(from: &mut impl BufRead) -> Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let length = u64::from_str_radix(&line(from)?, 16).context("a chunk has no length")?;
        if length == 0 {
            return Ok(body);
        }
        from.take(length).read_to_end(&mut body)?;
        ensure!(line(from)?.is_empty(), "a chunk exceeds its length");
    }
}

fn line(from: &mut impl BufRead) -> Result<String> {
    let mut bytes = Vec::new();
    ensure!(from.read_until(b'\n', &mut bytes)? > 0, "the reply broke off");
    Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}

pub const FORM: &str = "Content-Type: multipart/form-data; boundary=a-line-that-no-file-has";

const TIMEOUT: Duration = Duration::from_secs(30);
const BYTES_MAX: u64 = 4 << 30;

#[cfg(test)]
mod tests {
    use super::{Reply, chunks};

    #[test]
    fn repeated_headers_and_chunks_are_joined_and_a_cut_is_noticed() {
        let mut bytes = &b"HTTP/1.1 206 Partial\r\nVary: a\r\nvary: b\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"[..];
        let reply = Reply::head(&mut bytes).unwrap();
        assert_eq!((reply.status, reply.header("vary")), (206, "a, b"));
        assert!(chunks(&mut &bytes[..13]).is_err());
        assert_eq!(chunks(&mut bytes).unwrap(), b"abc");
        for trailer in ["", "X-Stream-Error: lost\r\n"] {
            let text = format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n{trailer}\r\n");
            assert_eq!(Reply::read(text.as_bytes(), "GET /").unwrap().has_trailers, !trailer.is_empty());
        }
    }
}
