//! An etcd client for puts, gets and deletes: gRPC over HTTP/2.
//!
//! One connection carries many concurrent requests, as in etcd's own clients. A request is framed by hand, so
//! that its value is sent without a copy.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use blockraft_blocks::{Block, Multihash};
use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderMap, Request};
use prost::Message;
use tokio::net::TcpStream;

use crate::protobuf::{DeleteRangeResponse, RangeResponse};

/// A connection to one member, shared by all clones.
#[derive(Clone, Debug)]
pub struct Etcd {
    address: SocketAddr,
    requests: SendRequest<Bytes>,
}

impl Etcd {
    /// Connects to the member that serves clients at `address`.
    ///
    /// # Errors
    /// No HTTP/2 server responds.
    pub async fn connect(address: SocketAddr) -> Result<Self> {
        let stream =
            TcpStream::connect(address).await.with_context(|| format!("can't connect to etcd at {address}"))?;
        stream.set_nodelay(true)?;
        // With the default windows of HTTP/2, large values would wait for flow control.
        let mut protocol = h2::client::Builder::new();
        protocol.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES * 4);
        let (requests, connection) = protocol.handshake(stream).await?;
        // The task ends with the last clone. If the connection breaks, the pending requests fail and report the error.
        tokio::spawn(async move { connection.await.ok() });
        Ok(Self { address, requests })
    }

    /// Stores the block's bytes under its multihash, and returns once a majority has synced them.
    ///
    /// # Errors
    /// etcd refused, or the response was lost.
    pub async fn put(&self, block: &Block) -> Result<()> {
        self.call("Put", head(block.multihash().as_bytes(), Some(block.bytes().len())), block.bytes().clone()).await?;
        Ok(())
    }

    /// The bytes under a multihash, as confirmed by a majority; `None` if absent.
    ///
    /// # Errors
    /// etcd refused, or the response was lost or invalid.
    pub async fn get(&self, multihash: &Multihash) -> Result<Option<Bytes>> {
        let reply = self.call("Range", head(multihash.as_bytes(), None), Bytes::new()).await?;
        Ok(RangeResponse::decode(reply)?.pairs.pop().map(|pair| pair.value))
    }

    /// Deletes the value under a multihash, and returns whether a value was present.
    ///
    /// # Errors
    /// etcd refused, or the response was lost or invalid.
    pub async fn delete(&self, multihash: &Multihash) -> Result<bool> {
        let reply = self.call("DeleteRange", head(multihash.as_bytes(), None), Bytes::new()).await?;
        Ok(DeleteRangeResponse::decode(reply)?.deleted > 0)
    }

    /// Sends `head` and then `value` to a method of etcd's `KV`, and returns the message in the response.
    async fn call(&self, method: &str, head: Bytes, value: Bytes) -> Result<Bytes> {
        let request = Request::post(format!("http://{}/etcdserverpb.KV/{method}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let mut requests = self.requests.clone().ready().await?;
        let (response, mut body) = requests.send_request(request, false)?;
        body.send_data(head, value.is_empty())?;
        if !value.is_empty() {
            body.send_data(value, true)?;
        }
        let (head, mut reply) = response.await?.into_parts();
        // A refusal has its status in the headers, a successful response in the trailers.
        if head.headers.contains_key(STATUS) {
            check_status(&head.headers)?;
            return Ok(Bytes::new());
        }
        let mut message = BytesMut::new();
        while let Some(data) = reply.data().await {
            let data = data?;
            reply.flow_control().release_capacity(data.len())?;
            message.extend_from_slice(&data);
        }
        check_status(&reply.trailers().await?.context("etcd's answer has no status")?)?;
        let _prefix = message.split_to(PREFIX_BYTES.min(message.len()));
        Ok(message.freeze())
    }
}

/// The bytes before the value: gRPC's prefix (uncompressed, message length), the key as field 1, and for a put the
/// length of the value in field 2.
fn head(key: &[u8], value_bytes: Option<usize>) -> Bytes {
    let mut message = BytesMut::new();
    let key = Some((KEY_FIELD, key.len(), key));
    let value = value_bytes.map(|bytes| (VALUE_FIELD, bytes, b"".as_slice()));
    for (field, bytes, content) in key.into_iter().chain(value) {
        message.extend_from_slice(&[field]);
        message.extend_from_slice(unsigned_varint::encode::usize(bytes, &mut unsigned_varint::encode::usize_buffer()));
        message.extend_from_slice(content);
    }
    let message_bytes = u32::try_from(message.len() + value_bytes.unwrap_or(0)).unwrap_or(u32::MAX);
    [[0].as_slice(), &message_bytes.to_be_bytes(), &message].concat().into()
}

fn check_status(headers: &HeaderMap) -> Result<()> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match text(STATUS) {
        "0" => Ok(()),
        status => bail!("etcd answered with status {status}: {}", text("grpc-message")),
    }
}

const STATUS: &str = "grpc-status";

/// The length of gRPC's prefix before a message.
const PREFIX_BYTES: usize = 5;

/// Enough for a response with the largest block of a load.
const WINDOW_BYTES: u32 = 4 << 20;

/// Tags of fields 1 and 2, both length-delimited.
const KEY_FIELD: u8 = 0x0a;
const VALUE_FIELD: u8 = 0x12;

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::{check_status, head};

    #[test]
    fn a_put_is_framed_as_grpc_and_protobuf_have_it() {
        let value = [7; 300];
        let message = [head(b"ab", Some(value.len())).as_ref(), &value].concat();
        assert_eq!(message[..12], [0, 0, 0, 1, 51, 0x0a, 2, b'a', b'b', 0x12, 0xac, 0x02]);
        assert_eq!(message.len(), 5 + 307);
        assert_eq!(head(b"ab", None)[..], [0, 0, 0, 0, 4, 0x0a, 2, b'a', b'b']);
    }

    #[test]
    fn only_status_zero_is_an_acknowledgement() {
        let status = |status: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-status", status.parse().unwrap());
            check_status(&headers)
        };
        assert!(status("0").is_ok());
        assert!(status("8").is_err());
        assert!(check_status(&HeaderMap::new()).is_err());
    }
}
