//! Finds the shape of a type by running its `Deserialize` implementation, once for each part.
//!
//! Each run follows a path to one field, variant or element, records which kind of value the type requests there, and
//! then aborts with an error. So a type that validates its content is never given a value. Only the tuple fields that
//! precede the traced part need one. If such a field can't have a [sample](super::samples), the rest of that tuple is
//! unknown. `serde-reflection` would need a call for each nested enum and each validating type.

use core::any::type_name;
use core::cell::Cell;
use core::hash::{Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::de::value::{BorrowedStrDeserializer, Error, U32Deserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use xxhash_rust::xxh3::Xxh3;

use crate::schema::samples::{SampleValue, SampledType, is_standard, takes_samples};
use crate::schema::shape::{Shape, ShapeKind};

pub(super) fn shape_of<T: DeserializeOwned>() -> Shape {
    let deserialize = |probe: ProbeDeserializer<'_>| drop(T::deserialize(probe));
    ShapeTracer { deserialize, path: Vec::new(), ancestors: Vec::new(), parts_left: PARTS_MAX }.shape()
}

struct ShapeTracer {
    deserialize: fn(ProbeDeserializer<'_>),
    path: Vec<PathStep>,
    /// The type names of the serde visitors along `path`. A repeated name indicates a recursive type, which is
    /// described only once.
    ancestors: Vec<&'static str>,
    parts_left: usize,
}

#[derive(Clone, Copy)]
enum PathStep {
    Position(usize),
    /// Enters a struct field by its name, which needs no sample values for the preceding fields.
    Field(&'static str),
    /// Finds out which field or variant this name selects, in order to detect aliases.
    Identify(&'static str),
    /// Finds the Rust type name of the tuple field at this position.
    TypeAt(usize),
}

#[derive(Clone, Copy)]
enum TraceResult {
    Leaf(ShapeKind),
    Bytes,
    Unnamed(ShapeKind, &'static str, usize),
    Named(ShapeKind, &'static str, &'static [&'static str]),
    Identity(u64),
    Type(&'static str),
}

impl ShapeTracer {
    fn run(&self) -> Option<TraceResult> {
        SAMPLE_VARIANTS.into_iter().find_map(|variant| {
            let found = Cell::new(None);
            let probe = ProbeDeserializer {
                path: Some(&self.path),
                found: &found,
                sampled: SampledType::Other(""),
                variant,
                depth: 0,
            };
            let _unknown_after_a_panic = catch_unwind(AssertUnwindSafe(|| (self.deserialize)(probe)));
            found.get()
        })
    }

    fn below<T>(&mut self, step: PathStep, work: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(step);
        let result = work(self);
        self.path.pop();
        result
    }

    fn shape(&mut self) -> Shape {
        let of = |kind, parts| Shape { kind, parts, ..Shape::default() };
        let (kind, visitor, names) = match self.run() {
            Some(TraceResult::Leaf(kind)) => return of(kind, Vec::new()),
            Some(TraceResult::Bytes) => return of(ShapeKind::List, vec![of(ShapeKind::U8, Vec::new())]),
            Some(TraceResult::Unnamed(kind, visitor, count)) if count <= self.parts_left => {
                (kind, visitor, vec![Vec::new(); count])
            }
            Some(TraceResult::Named(kind, visitor, names)) => (kind, visitor, self.by_position(names)),
            _ => return Shape::default(),
        };
        if let Some(ancestor) = self.ancestors.iter().rev().position(|ancestor| *ancestor == visitor) {
            return Shape { ancestor: Some(ancestor), ..Shape::default() };
        }
        if self.parts_left == 0 {
            return Shape::default();
        }
        self.parts_left = self.parts_left.saturating_sub(names.len());
        self.ancestors.push(visitor);
        let parts = names.iter().enumerate().map(|(position, names)| self.part(kind, position, names)).collect();
        self.ancestors.pop();
        of(kind, parts)
    }

    fn part(&mut self, parent: ShapeKind, position: usize, names: &[&'static str]) -> Shape {
        let by_name = names.first().filter(|_| parent == ShapeKind::Fields).map(|name| PathStep::Field(name));
        let step = by_name.filter(|step| self.below(*step, |tracer| tracer.run()).is_some());
        let shape = self.below(step.unwrap_or(PathStep::Position(position)), Self::shape);
        let own_type = if parent == ShapeKind::Fields && names.is_empty() { self.type_at(position) } else { None };
        Shape { names: names.iter().copied().chain(own_type).map(str::to_owned).collect(), ..shape }
    }

    /// Returns the type name of the tuple field at `position`, which serves as the field's name. Returns `None` for
    /// standard types and serde's `deserialize_with` wrapper, whose names say nothing about the field's meaning.
    fn type_at(&mut self, position: usize) -> Option<&'static str> {
        let TraceResult::Type(name) = self.below(PathStep::TypeAt(position), |tracer| tracer.run())? else {
            return None;
        };
        (!is_standard(name) && !name.contains("::__DeserializeWith")).then_some(name)
    }

    /// Groups `names` by the field or variant that they select. Serde lists aliases next to the main names, as if each
    /// were a separate field or variant.
    fn by_position(&mut self, names: &[&'static str]) -> Vec<Vec<&'static str>> {
        let identify = |name: &&'static str| match self.below(PathStep::Identify(name), |tracer| tracer.run()) {
            Some(TraceResult::Identity(identity)) => (*name, Some(identity)),
            _ => (*name, None),
        };
        let identified: Vec<_> = names.iter().map(identify).collect();
        let groups = identified.chunk_by(|(_, one), (_, next)| one.is_some() && one == next);
        groups.map(|group| group.iter().map(|(name, _)| *name).collect()).collect()
    }
}

#[derive(Clone, Copy)]
struct ProbeDeserializer<'a> {
    /// The remaining steps to the part being traced; `None` if this deserializer only has to produce a sample value.
    path: Option<&'a [PathStep]>,
    found: &'a Cell<Option<TraceResult>>,
    /// The type for which a sample value is being produced.
    sampled: SampledType,
    /// The index of the variant to choose when a sample value of an enum is needed.
    variant: u32,
    depth: u8,
}

impl<'a> ProbeDeserializer<'a> {
    fn report<T>(self, found: TraceResult) -> Result<T, Error> {
        self.found.set(Some(found));
        Err(stop())
    }

    /// Returns the probe for a nested value of type `T`. When a sample is being produced, `T` becomes the sampled type.
    fn for_value<T>(self) -> Self {
        if self.path.is_none() { Self { sampled: SampledType::of::<T>(), ..self } } else { self }
    }

    /// Handles a value without parts. At the end of the path, reports `found`; when producing a sample, returns the
    /// sample value for the visitor `V`.
    fn leaf<'de, V: Visitor<'de>>(self, found: TraceResult) -> Result<SampleValue, Error> {
        match self.path {
            None => self.sampled.sample_for::<V>().ok_or_else(stop),
            Some([]) => self.report(found),
            Some(_) => Err(stop()),
        }
    }

    /// Handles a value with parts. At the end of the path, reports `found`; otherwise returns the next step, if any,
    /// and the probe for the parts.
    fn enter<'de, V: Visitor<'de>>(self, found: TraceResult) -> Result<(Option<PathStep>, Self), Error> {
        match self.path {
            Some([step, rest @ ..]) => Ok((Some(*step), self.deeper(Some(rest))?)),
            _ => self.leaf::<V>(found).and_then(|_| Ok((None, self.deeper(None)?))),
        }
    }

    fn deeper(self, path: Option<&'a [PathStep]>) -> Result<Self, Error> {
        if self.depth < DEPTH_MAX { Ok(Self { path, depth: self.depth + 1, ..self }) } else { Err(stop()) }
    }

    /// Reports a hash that identifies the field or variant that `name` selects. Derived code parses a name into a small
    /// enum, whose discriminant is the same for all aliases.
    fn identify<'de, S: DeserializeSeed<'de>, T>(self, seed: S, name: &'static str) -> Result<T, Error> {
        let identifier = seed.deserialize(BorrowedStrDeserializer::<Error>::new(name))?;
        let mut hasher = Xxh3::new();
        core::mem::discriminant(&identifier).hash(&mut hasher);
        if size_of::<S::Value>() <= 2 { self.report(TraceResult::Identity(hasher.finish())) } else { Err(stop()) }
    }
}

macro_rules! leaves {
    ($($method:ident: $found:expr => $visit:ident($($sample:expr)?);)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.leaf::<V>($found).and_then(|_| visitor.$visit($($sample)?))
        }
    )*};
}

impl<'de> Deserializer<'de> for ProbeDeserializer<'_> {
    type Error = Error;

    leaves! {
        deserialize_bool: TraceResult::Leaf(ShapeKind::Bool) => visit_bool(false);
        deserialize_u8: TraceResult::Leaf(ShapeKind::U8) => visit_u8(1);
        deserialize_u16: TraceResult::Leaf(ShapeKind::Unsigned) => visit_u16(1);
        deserialize_u32: TraceResult::Leaf(ShapeKind::Unsigned) => visit_u32(1);
        deserialize_u64: TraceResult::Leaf(ShapeKind::Unsigned) => visit_u64(1);
        deserialize_u128: TraceResult::Leaf(ShapeKind::Unsigned) => visit_u128(1);
        deserialize_i8: TraceResult::Leaf(ShapeKind::I8) => visit_i8(1);
        deserialize_i16: TraceResult::Leaf(ShapeKind::Signed) => visit_i16(1);
        deserialize_i32: TraceResult::Leaf(ShapeKind::Signed) => visit_i32(1);
        deserialize_i64: TraceResult::Leaf(ShapeKind::Signed) => visit_i64(1);
        deserialize_i128: TraceResult::Leaf(ShapeKind::Signed) => visit_i128(1);
        deserialize_f32: TraceResult::Leaf(ShapeKind::F32) => visit_f32(1.0);
        deserialize_f64: TraceResult::Leaf(ShapeKind::F64) => visit_f64(1.0);
        deserialize_char: TraceResult::Bytes => visit_char('1');
        deserialize_unit: TraceResult::Leaf(ShapeKind::Fields) => visit_unit();
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(stop())
    }

    serde::forward_to_deserialize_any!(identifier ignored_any);

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.leaf::<V>(TraceResult::Bytes)?.text)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_bytes(self.leaf::<V>(TraceResult::Bytes)?.bytes)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        match (self.path, self.sampled) {
            // To produce a sample of a newtype, deserialize it as a one-element tuple: only then does derived code
            // reveal whether the field uses `deserialize_with`, and so must not get a sample.
            (None, SampledType::Other(_)) => self.deserialize_tuple(1, visitor),
            _ => visitor.visit_newtype_struct(self.deeper(self.path)?),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.enter::<V>(TraceResult::Named(ShapeKind::Enum, type_name::<V>(), &["None", "Some"]))? {
            (None, _) => visitor.visit_none(),
            (Some(PathStep::Position(0)), _) => self.report(TraceResult::Leaf(ShapeKind::Fields)),
            (Some(PathStep::Position(_)), probe) => visitor.visit_some(probe),
            _ => Err(stop()),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let (step, probe) = self.enter::<V>(TraceResult::Unnamed(ShapeKind::List, type_name::<V>(), 1))?;
        visitor.visit_seq(ProbePartsAccess::new::<V>(step, probe, step.map_or(0, |_| 1)))
    }

    /// Traces a map as a list of key-value pairs.
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let (_, pair) = self.enter::<V>(TraceResult::Unnamed(ShapeKind::List, type_name::<V>(), 1))?;
        let (step, probe) = pair.enter::<V>(TraceResult::Unnamed(ShapeKind::Fields, type_name::<(V,)>(), 2))?;
        visitor.visit_map(ProbePartsAccess::new::<V>(step, probe, step.map_or(0, |_| 2)))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        let (step, probe) = self.enter::<V>(TraceResult::Unnamed(ShapeKind::Fields, type_name::<V>(), count))?;
        visitor.visit_seq(ProbePartsAccess::new::<V>(step, probe, count))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(count, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (step, probe) = self.enter::<V>(TraceResult::Named(ShapeKind::Fields, type_name::<V>(), names))?;
        let parts = ProbePartsAccess::new::<V>(step, probe, names.len());
        if matches!(step, None | Some(PathStep::Position(_))) {
            visitor.visit_seq(parts)
        } else {
            visitor.visit_map(parts)
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (step, probe) = self.enter::<V>(TraceResult::Named(ShapeKind::Enum, type_name::<V>(), names))?;
        visitor.visit_enum(ProbePartsAccess::new::<V>(step, probe, names.len()))
    }
}

/// Serves the parts of a compound value to its visitor: `probe` for the part that `step` selects, and sample values for
/// the parts before it.
struct ProbePartsAccess<'a> {
    step: Option<PathStep>,
    probe: ProbeDeserializer<'a>,
    count: usize,
    taken: usize,
    /// Whether it is safe to give sample values to this compound value's visitor.
    takes_samples: bool,
}

impl<'a> ProbePartsAccess<'a> {
    fn new<V>(step: Option<PathStep>, probe: ProbeDeserializer<'a>, count: usize) -> Self {
        Self { step, probe, count, taken: 0, takes_samples: step.is_none() || takes_samples::<V>() }
    }

    /// Traces the part that `step` selects. Always returns an error, so that no enclosing type receives a value.
    fn follow<'de, S: DeserializeSeed<'de>, T>(&self, seed: S) -> Result<T, Error> {
        if let Some(PathStep::TypeAt(_)) = self.step {
            return self.probe.report(TraceResult::Type(type_name::<S::Value>()));
        }
        seed.deserialize(self.probe).and_then(|_| Err(stop()))
    }
}

impl<'de> SeqAccess<'de> for ProbePartsAccess<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.count <= self.taken {
            return Ok(None);
        }
        if matches!(self.step, Some(PathStep::Position(position) | PathStep::TypeAt(position)) if position == self.taken)
        {
            return self.follow(seed);
        }
        if !self.takes_samples {
            return Err(stop());
        }
        self.taken += 1;
        seed.deserialize(ProbeDeserializer { path: None, ..self.probe }.for_value::<S::Value>()).map(Some)
    }
}

impl<'de> MapAccess<'de> for ProbePartsAccess<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        match self.step {
            Some(PathStep::Identify(name)) => self.probe.identify(seed, name),
            Some(PathStep::Field(name)) if self.taken == 0 => {
                self.taken = self.count;
                seed.deserialize(BorrowedStrDeserializer::new(name)).map(Some)
            }
            _ => self.next_element_seed(seed),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.follow(seed)
    }

    /// Overridden so that a map's value type can be traced without producing a sample key first.
    fn next_entry_seed<K: DeserializeSeed<'de>, S: DeserializeSeed<'de>>(
        &mut self,
        key: K,
        value: S,
    ) -> Result<Option<(K::Value, S::Value)>, Error> {
        if matches!(self.step, Some(PathStep::Position(1) | PathStep::TypeAt(1))) {
            return self.follow(value);
        }
        self.next_key_seed(key)?.map(|key| Ok((key, self.next_value_seed(value)?))).transpose()
    }
}

impl<'de, 'a> EnumAccess<'de> for ProbePartsAccess<'a> {
    type Error = Error;
    type Variant = ProbeDeserializer<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, ProbeDeserializer<'a>), Error> {
        let position = match self.step {
            None => self.probe.variant.min(u32::try_from(self.count.saturating_sub(1)).map_err(|_| stop())?),
            Some(PathStep::Position(position)) => u32::try_from(position).map_err(|_| stop())?,
            Some(PathStep::Identify(name) | PathStep::Field(name)) => return self.probe.identify(seed, name),
            Some(PathStep::TypeAt(_)) => return Err(stop()),
        };
        Ok((seed.deserialize(U32Deserializer::<Error>::new(position))?, self.probe))
    }
}

impl<'de> VariantAccess<'de> for ProbeDeserializer<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        match self.path {
            None => Ok(()),
            Some([]) => self.report(TraceResult::Leaf(ShapeKind::Fields)),
            Some(_) => Err(stop()),
        }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.for_value::<S::Value>())
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_struct("", names, visitor)
    }
}

fn stop() -> Error {
    Error::custom("")
}

/// The enum variants that are tried, in order, when a sample value is needed: the first, the second and the last. Any
/// one of them may contain a type that has no sample.
const SAMPLE_VARIANTS: [u32; 3] = [0, 1, u32::MAX];

/// The maximum number of parts traced per type. Parts beyond this limit, or nested deeper than `DEPTH_MAX`, are
/// recorded as unknown.
const PARTS_MAX: usize = 8_192;
const DEPTH_MAX: u8 = 32;
