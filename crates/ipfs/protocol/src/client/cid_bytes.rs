//! Serializes CIDs in frame headers in their binary form. Use with `#[serde(with = …)]`.

use core::fmt;

use blockraft_blocks::Cid;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) fn serialize<S: Serializer>(cid: &Cid, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(&cid.to_bytes())
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cid, D::Error> {
    deserializer.deserialize_bytes(CidVisitor)
}

pub(super) mod optional {
    use super::{Cid, Deserialize, Deserializer, Serialize, Serializer, WireCid};

    pub(in crate::client) fn serialize<S: Serializer>(cid: &Option<Cid>, serializer: S) -> Result<S::Ok, S::Error> {
        cid.clone().map(WireCid).serialize(serializer)
    }

    pub(in crate::client) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Cid>, D::Error> {
        Ok(Option::<WireCid>::deserialize(deserializer)?.map(|WireCid(cid)| cid))
    }
}

#[derive(Serialize, Deserialize)]
struct WireCid(#[serde(with = "self")] Cid);

struct CidVisitor;

impl Visitor<'_> for CidVisitor {
    type Value = Cid;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the bytes of a CID")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Cid, E> {
        Cid::from_bytes(bytes).map_err(E::custom)
    }
}
