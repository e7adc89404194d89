//! The messages of the DHT.

use futures::{AsyncRead, AsyncReadExt};
use libp2p::{Multiaddr, PeerId};
use prost::Message as _;

use crate::address::{is_supported, without_id};
use crate::dht::space::{DhtContact, REPLICAS};
use crate::filter::DialFilter;
use crate::providers::Provider;
use crate::web_address::http_url;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DhtMessage {
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) key: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    pub(crate) record: Option<DhtRecord>,
    #[prost(message, repeated, tag = "8")]
    pub(crate) closer: Vec<PeerEntry>,
    #[prost(message, repeated, tag = "9")]
    pub(crate) providers: Vec<PeerEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DhtRecord {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

/// A peer in a message.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PeerEntry {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    addresses: Vec<Vec<u8>>,
}

/// The fields of a peer's DHT response that this node uses, with the lists truncated to a fixed length.
#[derive(Debug)]
pub(crate) struct DhtResponse {
    pub(crate) kind: i32,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) closer: Vec<DhtContact>,
    pub(crate) providers: Vec<Provider>,
}

impl DhtMessage {
    pub(crate) fn new(kind: i32, key: &[u8]) -> Self {
        Self { kind, key: key.to_vec(), ..Self::default() }
    }

    pub(crate) fn framed(&self) -> Vec<u8> {
        self.encode_length_delimited_to_vec()
    }
}

impl PeerEntry {
    pub(crate) fn new(id: PeerId, addresses: &[Multiaddr]) -> Self {
        Self { id: id.to_bytes(), addresses: addresses.iter().map(Multiaddr::to_vec).collect() }
    }

    fn contact(&self) -> Option<DhtContact> {
        Some(DhtContact::new(PeerId::from_bytes(&self.id).ok()?, self.supported()))
    }

    fn providers(&self) -> Vec<Provider> {
        let urls = self.parsed().filter_map(|address| http_url(&address.to_string()));
        Provider::all(PeerId::from_bytes(&self.id).ok(), self.supported(), urls)
    }

    fn supported(&self) -> Vec<Multiaddr> {
        self.parsed().filter(is_supported).take(ADDRESSES_MAX).collect()
    }

    fn parsed(&self) -> impl Iterator<Item = Multiaddr> {
        let short = self.addresses.iter().filter(|bytes| bytes.len() <= ADDRESS_BYTES_MAX);
        short.filter_map(|bytes| Some(without_id(&bytes.clone().try_into().ok()?)))
    }
}

impl DhtResponse {
    /// Reads one response. Of a long one, only the first `HEAD_BYTES` are read: Kubo sends all providers of a key, but
    /// after the other fields.
    pub(crate) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Option<Self> {
        let mut prefix = Vec::new();
        let mut byte = [0x80];
        while byte[0] >= 0x80 && prefix.len() < PREFIX_BYTES_MAX {
            stream.read_exact(&mut byte).await.ok()?;
            prefix.extend(byte);
        }
        let length = prost::decode_length_delimiter(prefix.as_slice()).ok()?;
        let head = length.min(HEAD_BYTES);
        let mut bytes = Vec::new();
        let mut message = DhtMessage::default();
        stream.take(head as u64).read_to_end(&mut bytes).await.ok().filter(|read| *read == head)?;
        if message.merge(bytes.as_slice()).is_err() && head == length {
            return None;
        }
        let mut all: Vec<_> = message.providers.iter().flat_map(PeerEntry::providers).collect();
        // Sort providers with public addresses first, then those with private addresses, and those without any last.
        all.sort_by_cached_key(|provider| {
            let has_no_address = matches!(provider, Provider::Peer(_, addresses) if addresses.is_empty());
            (has_no_address, !provider.is_dialable(&DialFilter::default()))
        });
        let providers = all.iter().take(REPLICAS + 1).cloned().collect();
        // Allow one extra entry, because Kubo returns the requested peer in addition to the closest ones.
        let closer = message.closer.iter().filter_map(PeerEntry::contact).take(REPLICAS + 1).collect();
        Some(Self { kind: message.kind, value: message.record.map(|record| record.value), closer, providers })
    }
}

pub(crate) const PUT_VALUE: i32 = 0;

pub(crate) const GET_VALUE: i32 = 1;

pub(crate) const ADD_PROVIDER: i32 = 2;

pub(crate) const GET_PROVIDERS: i32 = 3;

pub(crate) const FIND_NODE: i32 = 4;

const PREFIX_BYTES_MAX: usize = 4;

const HEAD_BYTES: usize = 256 << 10;

const ADDRESSES_MAX: usize = 16;

const ADDRESS_BYTES_MAX: usize = 512;
