//! Decodes blocks of any known codec into values and encodes them again, for `dag get` and `dag put`.

use blockraft_blocks::Codec;
use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::{DecodePbError, PbLink, PbNode};
use crate::dag::value::{self, DecodeValueError, EncodeValueError, Map, Value};
use crate::dag::{dag_cbor, dag_jose, dag_json};

/// Why a block can't be decoded as an IPLD value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeBlockError {
    /// A codec outside of raw, dag-pb, dag-cbor, dag-json, dag-jose, cbor and json.
    #[error("blocks of codec {codec} can't be decoded as IPLD values; read the block as bytes")]
    UnknownCodec {
        /// The codec.
        codec: Codec,
    },
    /// Not a dag-pb node.
    #[error("the block is not valid dag-pb")]
    DagPb(#[source] DecodePbError),
    /// A dag-pb link's name isn't valid UTF-8.
    #[error("the name of link {index} isn't UTF-8; read the block as bytes")]
    LinkName {
        /// The index of the link, from 0.
        index: usize,
    },
    /// The bytes aren't valid in the block's codec.
    #[error("the block is not valid {codec}")]
    Value {
        /// The codec.
        codec: Codec,
        /// The cause.
        source: DecodeValueError,
    },
    /// Neither a JWS nor a JWE.
    #[error("the block is not valid dag-jose: the field {field:?} is missing, unknown or malformed")]
    DagJose {
        /// The name of the missing, unknown or malformed field.
        field: String,
    },
}

/// Why a value can't be encoded in the requested codec.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EncodeBlockError {
    /// A codec outside of raw, dag-pb, dag-cbor, dag-json and dag-jose.
    #[error("values can't be written as {codec}; use dag-cbor or dag-json")]
    UnknownCodec {
        /// The codec.
        codec: Codec,
    },
    /// The value isn't bytes, which is all that a raw block can hold.
    #[error("only a bytes value can be encoded as a raw block")]
    Raw,
    /// The value doesn't match the dag-pb schema.
    #[error("{wrong} doesn't fit the dag-pb schema, which has Links (with Hash, Name and Tsize) and Data (bytes)")]
    DagPb {
        /// The part of the value that violates the schema.
        wrong: &'static str,
    },
    /// The codec can't represent a number or a map in the value.
    #[error("the value can't be encoded in this codec")]
    Value(#[from] EncodeValueError),
    /// Neither a JWS nor a JWE.
    #[error("a dag-jose block is a JWE, or a JWS whose payload is a CID: the field {field:?} doesn't fit")]
    DagJose {
        /// The name of the missing, unknown or malformed field.
        field: String,
    },
}

/// Reads a block of `codec`. Raw blocks are bytes, and dag-pb nodes have the form that the specification of dag-pb gives.
///
/// ```
/// use blockraft_blocks::Codec;
/// use blockraft_files::dag::{codec, dag_json};
///
/// let directory = codec::decode(Codec::DAG_PB, b"\x0a\x02\x08\x01")?;
/// assert_eq!(dag_json::encode(&directory)?, br#"{"Data":{"/":{"bytes":"CAE"}},"Links":[]}"#);
/// assert_eq!(codec::encode(Codec::DAG_PB, &directory)?, b"\x0a\x02\x08\x01");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
///
/// [`DecodeBlockError`] for an unknown codec, and for bytes that aren't of the codec.
pub fn decode(codec: Codec, bytes: &[u8]) -> Result<Value, DecodeBlockError> {
    let value = match codec {
        Codec::RAW => Ok(Value::Bytes(bytes.to_vec())),
        Codec::DAG_PB => return from_node(PbNode::decode(bytes).map_err(DecodeBlockError::DagPb)?),
        Codec::DAG_CBOR => dag_cbor::decode(bytes),
        Codec::DAG_JSON => dag_json::decode(bytes),
        dag_jose::CODEC => {
            let stored = decode(Codec::DAG_CBOR, bytes)?;
            return dag_jose::shown(&stored).map_err(|field| DecodeBlockError::DagJose { field });
        }
        Codec::CBOR => value::build(dag_cbor::CborReader::plain(bytes)),
        Codec::JSON => value::build(dag_json::JsonReader::plain(bytes)),
        codec => return Err(DecodeBlockError::UnknownCodec { codec }),
    };
    value.map_err(|source| DecodeBlockError::Value { codec, source })
}

/// Writes `value` as a block of `codec`, in the canonical form.
///
/// # Errors
///
/// [`EncodeBlockError`] if the codec can't represent the value.
pub fn encode(codec: Codec, value: &Value) -> Result<Vec<u8>, EncodeBlockError> {
    match (codec, value) {
        (Codec::RAW, Value::Bytes(bytes)) => Ok(bytes.clone()),
        (Codec::RAW, _) => Err(EncodeBlockError::Raw),
        (Codec::DAG_PB, value) => Ok(to_node(value)?.encode()),
        (Codec::DAG_CBOR, value) => Ok(dag_cbor::encode(value)?),
        (Codec::DAG_JSON, value) => Ok(dag_json::encode(value)?),
        (dag_jose::CODEC, value) => {
            Ok(dag_cbor::encode(&dag_jose::stored(value).map_err(|field| EncodeBlockError::DagJose { field })?)?)
        }
        (codec, _) => Err(EncodeBlockError::UnknownCodec { codec }),
    }
}

fn from_node(node: PbNode) -> Result<Value, DecodeBlockError> {
    let links = node.links.into_iter().enumerate().map(|(index, PbLink { name, cid, size })| {
        let mut entries = vec![(HASH, cid.into())];
        if let Some(name) = name {
            let name = String::from_utf8(name.to_vec()).map_err(|_| DecodeBlockError::LinkName { index })?;
            entries.push((NAME, Value::Text(name)));
        }
        entries.extend(size.map(|size| (SIZE, Value::Integer(size.into()))));
        Ok(map(entries))
    });
    let mut entries = vec![(LINKS, Value::List(links.collect::<Result<_, _>>()?))];
    entries.extend(node.data.map(|data| (DATA, Value::Bytes(data.to_vec()))));
    Ok(map(entries))
}

fn map(entries: Vec<(&str, Value)>) -> Value {
    let entries = entries.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    Value::Map(Map::new(entries).expect("the names of a node's parts differ"))
}

fn to_node(value: &Value) -> Result<PbNode, EncodeBlockError> {
    let wrong = |wrong| EncodeBlockError::DagPb { wrong };
    let Value::Map(node) = value else { return Err(wrong("the value")) };
    let data = match node.get(DATA) {
        None => None,
        Some(Value::Bytes(data)) => Some(Bytes::copy_from_slice(data)),
        Some(_) => return Err(wrong(DATA)),
    };
    let Some(Value::List(list)) = node.get(LINKS) else { return Err(wrong(LINKS)) };
    if node.entries().len() != 1 + usize::from(data.is_some()) {
        return Err(wrong("another name"));
    }
    Ok(PbNode { links: list.iter().map(to_link).collect::<Result<_, _>>()?, data })
}

fn to_link(value: &Value) -> Result<PbLink, EncodeBlockError> {
    let wrong = |wrong| EncodeBlockError::DagPb { wrong };
    let Value::Map(link) = value else { return Err(wrong("a link")) };
    let cid = link.get(HASH).and_then(Value::as_link).ok_or(wrong(HASH))?.clone();
    let name = match link.get(NAME) {
        None => None,
        Some(Value::Text(name)) => Some(Bytes::copy_from_slice(name.as_bytes())),
        Some(_) => return Err(wrong(NAME)),
    };
    let size = match link.get(SIZE) {
        None => None,
        Some(Value::Integer(size)) => Some(u64::try_from(*size).map_err(|_| wrong(SIZE))?),
        Some(_) => return Err(wrong(SIZE)),
    };
    if link.entries().len() != 1 + usize::from(name.is_some()) + usize::from(size.is_some()) {
        return Err(wrong("another name in a link"));
    }
    Ok(PbLink { name, cid, size })
}

// The field names in dag-pb's schema.
const DATA: &str = "Data";
const LINKS: &str = "Links";
const HASH: &str = "Hash";
const NAME: &str = "Name";
const SIZE: &str = "Tsize";
