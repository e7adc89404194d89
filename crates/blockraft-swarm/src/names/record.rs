//! Signs and validates IPNS records. The DHT client doesn't validate the records that it returns.

use core::time::Duration;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_files::dag::dag_cbor;
use blockraft_files::dag::value::{Map, Value};
use blockraft_input::date;
use libp2p::PeerId;
use libp2p::identity::{Keypair, PublicKey};
use prost::Message;

/// The content of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IpnsRecord {
    pub(crate) sequence: u64,
    pub(crate) end: SystemTime,
    pub(crate) value: String,
    pub(crate) ttl: Duration,
}

/// A valid record with its bytes.
#[derive(Clone, Debug)]
pub(crate) struct SignedRecord {
    pub(crate) record: IpnsRecord,
    pub(crate) bytes: Vec<u8>,
}

/// The protobuf form of an IPNS record. Fields 1 to 6 belong to version 1 of the format, which old resolvers need.
/// Where present, they must match `data`.
#[derive(Clone, PartialEq, Message)]
struct RecordEnvelope {
    #[prost(bytes = "vec", optional, tag = "1")]
    value: Option<Vec<u8>>,
    /// The version 1 signature. It is written for old resolvers, but never used for validation.
    #[prost(bytes = "vec", optional, tag = "2")]
    old_signature: Option<Vec<u8>>,
    #[prost(uint64, optional, tag = "3")]
    validity_type: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "4")]
    validity: Option<Vec<u8>>,
    #[prost(uint64, optional, tag = "5")]
    sequence: Option<u64>,
    #[prost(uint64, optional, tag = "6")]
    ttl: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "7")]
    public_key: Option<Vec<u8>>,
    #[prost(bytes = "vec", tag = "8")]
    signature: Vec<u8>,
    #[prost(bytes = "vec", tag = "9")]
    data: Vec<u8>,
}

impl IpnsRecord {
    pub(crate) fn sign(&self, key: &Keypair) -> Option<Vec<u8>> {
        let value = self.value.clone().into_bytes();
        let validity = validity(self.end)?.into_bytes();
        let ttl = u64::try_from(self.ttl.as_nanos()).ok()?;
        let fields = [
            ("TTL", Value::Integer(ttl.into())),
            ("Value", Value::Bytes(value.clone())),
            ("Sequence", Value::Integer(self.sequence.into())),
            ("Validity", Value::Bytes(validity.clone())),
            ("ValidityType", Value::Integer(0)),
        ];
        let map = Map::new(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()).ok()?;
        let data = dag_cbor::encode(&Value::Map(map)).ok()?;
        let public = key.public();
        let public_key = key_inside(public.to_peer_id()).is_none().then(|| public.encode_protobuf());
        let signature = key.sign(&[SIGNED_PREFIX, &data].concat()).ok()?;
        let envelope = RecordEnvelope {
            old_signature: Some(key.sign(&[&value[..], &validity, b"EOL"].concat()).ok()?),
            value: Some(value),
            validity_type: Some(0),
            validity: Some(validity),
            sequence: Some(self.sequence),
            ttl: Some(ttl),
            public_key,
            signature,
            data,
        };
        Some(envelope.encode_to_vec())
    }

    /// Parses a record. Returns `None` unless it is well-formed, signed by the key of `name`, and not expired at `now`.
    pub(crate) fn validate(name: PeerId, bytes: &[u8], now: SystemTime) -> Option<Self> {
        let envelope = RecordEnvelope::decode(Some(bytes).filter(|bytes| bytes.len() <= BYTES_MAX)?).ok()?;
        let key = match &envelope.public_key {
            Some(key) => PublicKey::try_decode_protobuf(key).ok().filter(|key| key.to_peer_id() == name)?,
            None => key_inside(name)?,
        };
        if !key.verify(&[SIGNED_PREFIX, &envelope.data].concat(), &envelope.signature) {
            return None;
        }
        let Value::Map(map) = dag_cbor::decode(&envelope.data).ok()? else { return None };
        let number = |field, old: Option<u64>| match map.get(field)? {
            Value::Integer(number) => u64::try_from(*number).ok().filter(|number| old.is_none_or(|old| old == *number)),
            _ => None,
        };
        let text = |field, old: &Option<Vec<u8>>| match map.get(field)? {
            Value::Bytes(bytes) if old.as_ref().is_none_or(|old| old == bytes) => String::from_utf8(bytes.clone()).ok(),
            _ => None,
        };
        let end = date::parse_rfc3339(&text("Validity", &envelope.validity)?)?;
        let record = Self {
            sequence: number("Sequence", envelope.sequence)?,
            end: UNIX_EPOCH.checked_add(Duration::from_nanos_u128(end.try_into().ok()?))?,
            value: text("Value", &envelope.value)?,
            ttl: Duration::from_nanos(number("TTL", envelope.ttl)?),
        };
        (number("ValidityType", envelope.validity_type)? == 0 && now < record.end).then_some(record)
    }

    /// The TTL, or the time until the record expires if that is shorter.
    pub(crate) fn ttl_left(&self) -> Duration {
        self.ttl.min(self.end.duration_since(SystemTime::now()).unwrap_or_default())
    }
}

impl SignedRecord {
    pub(crate) fn validate(name: PeerId, bytes: &[u8]) -> Option<Self> {
        IpnsRecord::validate(name, bytes, SystemTime::now()).map(|record| Self { record, bytes: bytes.to_vec() })
    }

    /// The record with the highest sequence number wins, and among those, the one that expires last.
    pub(crate) fn best(records: impl IntoIterator<Item = Self>) -> Option<Self> {
        records.into_iter().max_by_key(|signed| (signed.record.sequence, signed.record.end))
    }
}

/// Formats a record's expiry time. Returns `None` before 1970 or after the year 9999.
pub(crate) fn validity(end: SystemTime) -> Option<String> {
    date::rfc3339(end.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()?)
}

/// The key of a name's records in the DHT.
pub(crate) fn dht_key(name: PeerId) -> Vec<u8> {
    [&b"/ipns/"[..], &name.to_bytes()].concat()
}

/// Extracts the public key from an IPNS name. That is possible for short keys, which the name contains as an identity
/// multihash.
fn key_inside(name: PeerId) -> Option<PublicKey> {
    let multihash = name.as_ref();
    PublicKey::try_decode_protobuf(multihash.digest()).ok().filter(|_| multihash.code() == 0)
}

const SIGNED_PREFIX: &[u8] = b"ipns-signature:";

/// The record size limit of the IPNS specification.
const BYTES_MAX: usize = 10 << 10;
