//! The codec dag-jose: signed (JWS) and encrypted (JWE) objects, stored as dag-cbor.
//!
//! [`codec`](crate::dag::codec) shows binary fields as base64url text, and a payload that is a CID also as the field `link`.
//! No signature is verified.

use blockraft_blocks::Codec;
use multibase::Base;

use crate::dag::dag_cbor;
use crate::dag::foreign::ParsedCid;
use crate::dag::value::{DecodeValueError, EventReader, Map, Value, ValueEvent};

/// Reads the events of a block, and reports a payload that is a CID as a link.
pub(crate) struct LinkReader<'a> {
    inner: dag_cbor::CborReader<'a>,
    depth: usize,
    is_at_payload: bool,
}

impl<'a> LinkReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { inner: dag_cbor::CborReader::of_links(bytes), depth: 0, is_at_payload: false }
    }
}

impl<'a> EventReader<'a> for LinkReader<'a> {
    fn next_event(&mut self) -> Result<Option<ValueEvent<'a>>, DecodeValueError> {
        let event = self.inner.next_event()?;
        let is_payload = std::mem::take(&mut self.is_at_payload);
        let mut link = None;
        match &event {
            Some(ValueEvent::ListBegins | ValueEvent::MapBegins) => self.depth += 1,
            Some(ValueEvent::Ends) => self.depth -= 1,
            Some(ValueEvent::Name(name)) => self.is_at_payload = self.depth == 1 && name == PAYLOAD,
            Some(ValueEvent::Bytes(bytes)) if is_payload => link = ParsedCid::from_bytes(bytes).ok(),
            Some(ValueEvent::Text(text)) if is_payload => {
                link = Base::Base64Url.decode(text).ok().and_then(|bytes| ParsedCid::from_bytes(&bytes).ok());
            }
            _ => {}
        }
        Ok(link.map(ValueEvent::Link).or(event))
    }

    fn at(&self) -> usize {
        self.inner.at()
    }
}

/// Converts a stored dag-jose value to the form shown to users. On failure, returns the name of the invalid field.
pub(crate) fn shown(stored: &Value) -> Result<Value, String> {
    let (object, schema, _) = kind_of(stored)?;
    let mut entries = convert(object.entries(), schema, |bytes| Value::Text(Base::Base64Url.encode(bytes)))?;
    if object.get(LINK).is_none() {
        entries.extend(link_of(object).map(|link| (LINK.to_owned(), link)));
    }
    Map::new(entries).map(Value::Map)
}

/// The reverse of [`shown`]. Also converts JOSE's flattened serialization to the general serialization.
pub(crate) fn stored(shown: &Value) -> Result<Value, String> {
    let (object, schema, list) = kind_of(shown)?;
    let link = link_of(object);
    // Reject a JWS whose payload isn't a CID, because Kubo couldn't read the block.
    if object.get(PAYLOAD).is_some() && link.is_none() {
        return Err(PAYLOAD.to_owned());
    }
    if object.get(LINK).is_some_and(|given| Some(given) != link.as_ref()) {
        return Err(LINK.to_owned());
    }
    let is_general = object.get(list).is_some();
    let entries = object.entries().iter().filter(|(name, _)| name != LINK).cloned();
    let (mut outer, flattened): (Vec<_>, Vec<_>) =
        entries.partition(|(name, _)| is_general || schema.iter().any(|(known, _)| known == name));
    if !is_general && (link.is_some() || !flattened.is_empty()) {
        outer.push((list.to_owned(), Value::List(vec![Value::Map(Map::new(flattened)?)])));
    }
    // Direct encryption has a single recipient with no fields. Omit that list, as Kubo does, so that the CID matches
    // Kubo's.
    outer.retain(|(name, value)| name != RECIPIENTS || *value != Value::List(vec![Value::Map(Map::default())]));
    Map::new(convert(&outer, schema, Value::Bytes)?).map(Value::Map)
}

/// Detects whether `value` is a JWS or a JWE. Returns its map, its schema, and the name of its list field (`signatures`
/// or `recipients`).
fn kind_of(value: &Value) -> Result<(&Map, JoseSchema, &'static str), String> {
    match value {
        Value::Map(object) if object.get(PAYLOAD).is_some() => Ok((object, JWS, SIGNATURES)),
        Value::Map(object) if object.get(CIPHERTEXT).is_some() => Ok((object, JWE, RECIPIENTS)),
        _ => Err(PAYLOAD.to_owned()),
    }
}

/// Validates `entries` against `schema`, and converts the binary fields with `binary`.
fn convert(
    entries: &[(String, Value)],
    schema: JoseSchema,
    binary: fn(Vec<u8>) -> Value,
) -> Result<Vec<(String, Value)>, String> {
    let lacks = |wanted: &str| entries.iter().all(|(name, _)| name != wanted);
    if let Some((name, _)) =
        schema.iter().find(|(name, field)| matches!(field, JoseFieldType::RequiredBytes) && lacks(name))
    {
        return Err((*name).to_owned());
    }
    let entry = |(name, value): &(String, Value)| {
        let field = schema.iter().find(|(known, _)| known == name).map(|(_, field)| field);
        let value = match (field, value) {
            (Some(JoseFieldType::Bytes | JoseFieldType::RequiredBytes), _) => binary(bytes_of(value).ok_or(name)?),
            (Some(JoseFieldType::Any), _) => value.clone(),
            (Some(JoseFieldType::List(inner)), Value::List(items)) => {
                let item = |item: &Value| match item {
                    Value::Map(item) => Map::new(convert(item.entries(), inner, binary)?).map(Value::Map),
                    _ => Err(name.clone()),
                };
                Value::List(items.iter().map(item).collect::<Result<_, _>>()?)
            }
            (Some(JoseFieldType::List(_)) | None, _) => return Err(name.clone()),
        };
        Ok((name.clone(), value))
    };
    entries.iter().map(entry).collect()
}

fn link_of(object: &Map) -> Option<Value> {
    Some(match ParsedCid::from_bytes(&bytes_of(object.get(PAYLOAD)?)?).ok()? {
        ParsedCid::Known(cid) => cid.into(),
        ParsedCid::Foreign { cid, .. } => Value::ForeignLink(cid),
    })
}

fn bytes_of(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::Bytes(bytes) => Some(bytes.clone()),
        other => Base::Base64Url.decode(other.as_text()?).ok(),
    }
}

type JoseSchema = &'static [(&'static str, JoseFieldType)];

enum JoseFieldType {
    RequiredBytes,
    Bytes,
    Any,
    List(JoseSchema),
}

/// The multicodec code of dag-jose.
pub const CODEC: Codec = Codec(0x85);

const JWS: JoseSchema = &[
    (PAYLOAD, JoseFieldType::RequiredBytes),
    (LINK, JoseFieldType::Any),
    (SIGNATURES, JoseFieldType::List(SIGNATURE)),
];
const SIGNATURE: JoseSchema =
    &[("signature", JoseFieldType::RequiredBytes), ("protected", JoseFieldType::Bytes), ("header", JoseFieldType::Any)];
const JWE: JoseSchema = &[
    (CIPHERTEXT, JoseFieldType::RequiredBytes),
    ("aad", JoseFieldType::Bytes),
    ("iv", JoseFieldType::Bytes),
    ("protected", JoseFieldType::Bytes),
    ("tag", JoseFieldType::Bytes),
    ("unprotected", JoseFieldType::Any),
    (RECIPIENTS, JoseFieldType::List(&[("encrypted_key", JoseFieldType::Bytes), ("header", JoseFieldType::Any)])),
];

const PAYLOAD: &str = "payload";
const LINK: &str = "link";
const SIGNATURES: &str = "signatures";
const CIPHERTEXT: &str = "ciphertext";
const RECIPIENTS: &str = "recipients";
