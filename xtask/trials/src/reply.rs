//! The HTTP client of the trials, which sends a request exactly as written.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

#[derive(Clone, Debug, Default)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    /// By name in lower case. The values of a repeated header are joined by commas.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    /// Sends a request such as `GET /path | Name: value` to `gateway`, whatever its `Host` says.
    pub(crate) fn fetch(gateway: SocketAddr, request: &str) -> Result<Self> {
        let host = if request.contains(" | Host:") { "" } else { " | Host: 127.0.0.1:8080" };
        Self::send(gateway, &format!("{request}{host}"), &[], PATIENCE)
    }

    /// Sends such a request with a body. The default `Host` is `server`.
    pub(crate) fn send(server: SocketAddr, request: &str, body: &[u8], patience: Duration) -> Result<Self> {
        let mut parts = request.split(" | ");
        let mut lines = vec![format!("{} HTTP/1.1", parts.next().unwrap_or_default())];
        lines.extend(parts.map(String::from));
        lines.extend((!request.contains(" | Host:")).then(|| format!("Host: {server}")));
        lines.extend((!body.is_empty()).then(|| format!("Content-Length: {}", body.len())));
        let mut stream = TcpStream::connect(server).context("can't connect")?;
        stream.set_read_timeout(Some(patience))?;
        // Kubo refuses some uploads before their end.
        let _refused =
            stream.write_all(&[lines.join("\r\n").as_bytes(), b"\r\nConnection: close\r\n\r\n", body].concat());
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
    pub(crate) fn next(from: &mut impl BufRead) -> Result<Self> {
        let mut reply = Self::head(from)?;
        let length = reply.header("content-length").parse().unwrap_or(BYTES_MAX);
        reply.read_body(&mut from.take(length))?;
        Ok(reply)
    }

    /// Reads the body behind the head, from a connection that ends with the reply.
    fn read_body(&mut self, from: &mut impl BufRead) -> Result<()> {
        if self.header("transfer-encoding") == "chunked" {
            self.body = chunks(from)?;
            self.read_headers(from)?;
        } else {
            from.read_to_end(&mut self.body).context("can't read the body")?;
        }
        Ok(())
    }

    pub(crate) fn head(from: &mut impl BufRead) -> Result<Self> {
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

    /// Empty for an absent header.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

fn chunks(from: &mut impl BufRead) -> Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let length = u64::from_str_radix(&line(from)?, 16).context("a chunk has no length")?;
        if length == 0 {
            return Ok(body);
        }
        from.take(length).read_to_end(&mut body)?;
        line(from)?;
    }
}

fn line(from: &mut impl BufRead) -> Result<String> {
    let mut bytes = Vec::new();
    ensure!(0 < from.read_until(b'\n', &mut bytes)?, "the reply broke off");
    Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}

const PATIENCE: Duration = Duration::from_secs(30);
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
    }
}
