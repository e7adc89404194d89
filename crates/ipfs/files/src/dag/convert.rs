//! Conversions between [`Value`] and the [`Ipld`] of the crate `ipld-core` 0.4.
//!
//! Both directions copy the value, without recursion. A link with an unknown hash function becomes a
//! [`Value::ForeignLink`]. Numbers stay as they are: only encoding refuses NaN or an integer out of range.
//!
//! ```
//! use blockraft_files::dag::dag_json;
//! use blockraft_files::dag::value::Value;
//! use ipld_core::ipld;
//! use ipld_core::ipld::Ipld;
//!
//! let theirs = ipld!({ "name": "Ada", "born": 1815 });
//! let ours = Value::try_from(&theirs)?;
//! assert_eq!(dag_json::encode(&ours)?, br#"{"born":1815,"name":"Ada"}"#);
//! assert_eq!(Ipld::try_from(ours)?, theirs);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use blockraft_blocks::cid::ParseCidError;
use ipld_core::ipld::Ipld;
use thiserror::Error;

use crate::dag::foreign::ParsedCid;
use crate::dag::value::{DEPTH_MAX, Map, Value};

/// Why a value can't be converted between `Value` and `Ipld`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConvertValueError {
    /// Lists and maps are nested more than [`DEPTH_MAX`] deep.
    #[error("more than {DEPTH_MAX} levels of nested lists and maps")]
    TooDeep,
    /// A link with a digest, or inline bytes, too long for [`Ipld`].
    #[error("the link {link} has a digest of more than 64 bytes, which Ipld can't hold")]
    LinkTooLong {
        /// The link's CID, as text.
        link: String,
    },
    /// A link's CID violates the CID specification, for example with a 64-bit codec number.
    #[error("the link {link} is not a valid or supported CID")]
    LinkRefused {
        /// The link's CID, as text.
        link: String,
        /// The cause.
        source: ParseCidError,
    },
}

impl TryFrom<&Value> for Ipld {
    type Error = ConvertValueError;

    fn try_from(value: &Value) -> Result<Self, ConvertValueError> {
        convert(value)
    }
}

impl TryFrom<Value> for Ipld {
    type Error = ConvertValueError;

    fn try_from(value: Value) -> Result<Self, ConvertValueError> {
        convert(&value)
    }
}

impl TryFrom<&Ipld> for Value {
    type Error = ConvertValueError;

    fn try_from(ipld: &Ipld) -> Result<Self, ConvertValueError> {
        convert(ipld)
    }
}

impl TryFrom<Ipld> for Value {
    type Error = ConvertValueError;

    fn try_from(ipld: Ipld) -> Result<Self, ConvertValueError> {
        convert(&ipld)
    }
}

/// Converts a value bottom-up without recursion, using a heap-allocated stack of unfinished lists and maps.
fn convert<T: ConvertibleValue>(root: &T) -> Result<T::Other, ConvertValueError> {
    let mut parents = Vec::new();
    let mut current = root;
    let mut waiting = root.children().unwrap_or_default().into_iter();
    let mut converted = Vec::new();
    loop {
        if let Some(child) = waiting.next() {
            parents.push((current, waiting, converted));
            let children = child.children();
            if children.is_some() && parents.len() >= DEPTH_MAX {
                return Err(ConvertValueError::TooDeep);
            }
            waiting = children.unwrap_or_default().into_iter();
            current = child;
            converted = Vec::with_capacity(waiting.len());
        } else {
            let other = current.to_other(converted)?;
            let Some(parent) = parents.pop() else { return Ok(other) };
            (current, waiting, converted) = parent;
            converted.push(other);
        }
    }
}

/// Either of the two value types, `Value` and `Ipld`.
trait ConvertibleValue {
    type Other;

    /// The values directly inside a list or map; `None` for any other kind.
    fn children(&self) -> Option<Vec<&Self>>;

    /// The same value in the other type, given the converted `children` in their order.
    fn to_other(&self, children: Vec<Self::Other>) -> Result<Self::Other, ConvertValueError>;
}

impl ConvertibleValue for Value {
    type Other = Ipld;

    fn children(&self) -> Option<Vec<&Self>> {
        match self {
            Self::List(list) => Some(list.iter().collect()),
            Self::Map(map) => Some(map.entries().iter().map(|(_, value)| value).collect()),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(_)
            | Self::Float(_)
            | Self::Text(_)
            | Self::Bytes(_)
            | Self::Link(_)
            | Self::ForeignLink(_) => None,
        }
    }

    fn to_other(&self, children: Vec<Ipld>) -> Result<Ipld, ConvertValueError> {
        let too_long = |link| ConvertValueError::LinkTooLong { link };
        Ok(match self {
            Self::Null => Ipld::Null,
            Self::Bool(truth) => Ipld::Bool(*truth),
            Self::Integer(number) => Ipld::Integer(*number),
            Self::Float(number) => Ipld::Float(*number),
            Self::Text(text) => Ipld::String(text.clone()),
            Self::Bytes(bytes) => Ipld::Bytes(bytes.clone()),
            Self::List(_) => Ipld::List(children),
            Self::Map(map) => Ipld::Map(map.entries().iter().map(|(name, _)| name.clone()).zip(children).collect()),
            Self::Link(cid) => Ipld::Link(cid.as_ref().try_into().map_err(|_| too_long(cid.to_string()))?),
            // A foreign link's CID is known to be well-formed, so the conversion can only fail because it is too long.
            Self::ForeignLink(cid) => Ipld::Link(cid.as_bytes().try_into().map_err(|_| too_long(cid.to_string()))?),
        })
    }
}

impl ConvertibleValue for Ipld {
    type Other = Value;

    fn children(&self) -> Option<Vec<&Self>> {
        match self {
            Self::List(list) => Some(list.iter().collect()),
            Self::Map(map) => Some(map.values().collect()),
            _ => None,
        }
    }

    fn to_other(&self, children: Vec<Value>) -> Result<Value, ConvertValueError> {
        Ok(match self {
            Self::Null => Value::Null,
            Self::Bool(truth) => Value::Bool(*truth),
            Self::Integer(number) => Value::Integer(*number),
            Self::Float(number) => Value::Float(*number),
            Self::String(text) => Value::Text(text.clone()),
            Self::Bytes(bytes) => Value::Bytes(bytes.clone()),
            Self::List(_) => Value::List(children),
            Self::Map(map) => {
                let entries = map.keys().cloned().zip(children).collect();
                Value::Map(Map::new(entries).expect("a BTreeMap has no key twice"))
            }
            Self::Link(link) => match ParsedCid::from_bytes(&link.to_bytes()) {
                Ok(ParsedCid::Known(cid)) => cid.into(),
                Ok(ParsedCid::Foreign { cid, .. }) => Value::ForeignLink(cid),
                Err(source) => return Err(ConvertValueError::LinkRefused { link: link.to_string(), source }),
            },
        })
    }
}
