//! Decides which types the schema tracer may feed a made-up sample value while it runs their `Deserialize`.
//!
//! Hand-written code may panic at a value that its type never writes, and a panic hook or `panic = "abort"` then ends the process.
//! So samples reach only serde's own code, derived code and a few well-known types. Rust identifies these only by their names.
//! If a compiler spells one differently, that type gets no sample, and the check reports the fields after it as unchecked.

use core::any::type_name;

use serde::de::Visitor;

/// A type for which the tracer needs a sample value.
#[derive(Clone, Copy)]
pub(super) enum SampledType {
    /// A type whose `Deserialize` is known to return an error, rather than panic, for a value that it rejects.
    Known(SampleValue),
    /// Any other type, by name. It gets a sample only if its visitor shows that its entire `Deserialize` is derived or
    /// is serde's own.
    Other(&'static str),
}

/// The sample input that the type tracer gives to a type whose `Deserialize` implementation asks for a string or for
/// bytes.
#[derive(Clone, Copy)]
pub(super) struct SampleValue {
    pub(super) text: &'static str,
    pub(super) bytes: &'static [u8],
}

impl SampledType {
    pub(super) fn of<T>() -> Self {
        let name = without_pointers(type_name::<T>());
        let without_arguments = name.split('<').next().unwrap_or(name);
        match KNOWN_TYPES.iter().find(|(known, _)| *known == without_arguments) {
            Some((_, sample)) => Self::Known(*sample),
            None if is_standard(name) => Self::Known(ANY),
            None => Self::Other(name),
        }
    }

    /// Returns the sample value for the visitor `V`, or `None` if hand-written code would receive it.
    ///
    /// With `from`, `try_from` or `deserialize_with`, the visitor builds another type, which a function then converts.
    pub(super) fn sample_for<'de, V: Visitor<'de>>(self) -> Option<SampleValue> {
        match self {
            Self::Known(sample) => Some(sample),
            Self::Other(name) => (is_from_serde::<V>() && type_name::<V::Value>() == name).then_some(ANY),
        }
    }
}

/// Whether the visitor `V` may be given sample values for its fields. The visitors of the `time` crate are allowed too,
/// because it serializes its types as tuples.
pub(super) fn takes_samples<V>() -> bool {
    is_from_serde::<V>() || type_name::<V>().starts_with("time::serde::")
}

/// Whether the visitor `V` is one of serde's own, or belongs to a derived implementation of `Deserialize`.
fn is_from_serde<V>() -> bool {
    let name = type_name::<V>();
    let is_derived =
        name.contains("::_::<impl serde") && name.contains("::de::Deserialize") && name.contains("::__Visitor");
    is_derived || name.starts_with("serde_core::") || name.starts_with("serde::")
}

/// Whether the type and all its arguments belong to the language or the standard library.
pub(super) fn is_standard(name: &str) -> bool {
    let paths = name.split(|character: char| !character.is_alphanumeric() && !"_:".contains(character));
    paths.filter_map(|path| path.split_once("::")).all(|(library, _)| ["core", "alloc", "std"].contains(&library))
}

fn without_pointers(name: &str) -> &str {
    let content = |pointer| name.strip_prefix(pointer)?.strip_suffix('>');
    ["alloc::boxed::Box<", "alloc::sync::Arc<", "alloc::rc::Rc<"]
        .into_iter()
        .find_map(content)
        .map_or(name, without_pointers)
}

const ANY: SampleValue = SampleValue { text: "1", bytes: &[1; 16] };

/// Types with a hand-written `Deserialize` that are common in commands.
const KNOWN_TYPES: [(&str, SampleValue); 11] = [
    (
        "blockraft_blocks::multihash::Multihash",
        SampleValue { bytes: b"\x12\x20an arbitrary digest of 32 bytes.", ..ANY },
    ),
    ("blockraft_raft_blocks::key::Key", ANY),
    ("blockraft_raft_blocks::snapshot::entries::Buffer", ANY),
    ("bytes::bytes::Bytes", ANY),
    ("chrono::datetime::DateTime", SampleValue { text: "2000-01-01T00:00:00Z", ..ANY }),
    ("chrono::naive::date::NaiveDate", SampleValue { text: "2000-01-01", ..ANY }),
    ("jiff::timestamp::Timestamp", SampleValue { text: "2000-01-01T00:00:00Z", ..ANY }),
    ("serde_bytes::bytebuf::ByteBuf", ANY),
    ("time::offset_date_time::OffsetDateTime", ANY),
    ("url::Url", SampleValue { text: "a://a", ..ANY }),
    ("uuid::Uuid", ANY),
];
