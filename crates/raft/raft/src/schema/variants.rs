//! Checks that a decoded value has the enum variants of the value that was encoded.
//!
//! Serde numbers variants differently in the two directions if one has `#[serde(skip)]` or `skip_deserializing`. Nothing else is
//! compared, because a type may normalise its content while it is decoded, and a `HashMap` changes its order.

use core::any::type_name;
use core::fmt::Display;

use serde::ser::{
    Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

pub(crate) fn have_same_variants<T: Serialize>(sent: &T, decoded: &T) -> bool {
    let mut expected = VariantHasher { count: 0, sum: 0, count_max: u64::MAX };
    if sent.serialize(&mut expected).is_err() || expected.count == 0 {
        return true;
    }
    // Stop serializing `decoded` after the expected number of variants, since its `Serialize` may do costly work, such
    // as verifying a block.
    let mut found = VariantHasher { count: 0, sum: 0, count_max: expected.count };
    let _stopped = decoded.serialize(&mut found);
    (found.count, found.sum) == (expected.count, expected.sum)
}

/// Hashes the first two enum variants in `value`. This distinguishes the kinds of commands, even in a nested enum.
pub(crate) fn kind_of<T: Serialize>(value: &T) -> u64 {
    let first = |count_max| {
        let mut variants = VariantHasher { count: 0, sum: 0, count_max };
        let _stopped = value.serialize(&mut variants);
        variants.sum
    };
    first(1).rotate_left(1) ^ first(2)
}

/// A serializer that writes nothing, and computes an order-independent hash of the enum variant indexes that it sees.
struct VariantHasher {
    count: u64,
    sum: u64,
    count_max: u64,
}

/// The error that ends the serialization early. It needs no allocation.
#[derive(Debug, thiserror::Error)]
#[error("stopped")]
struct StopSerializingSignal;

impl serde::ser::Error for StopSerializingSignal {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

impl VariantHasher {
    #[inline]
    const fn add(&mut self, index: u32) -> Result<&mut Self, StopSerializingSignal> {
        let spread = (index as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.sum = self.sum.wrapping_add(spread ^ (spread >> 32));
        self.count += 1;
        if self.count < self.count_max { Ok(self) } else { Err(StopSerializingSignal) }
    }
}

macro_rules! ignored {
    ($($method:ident($($value:ty)?);)*) => {$(
        #[inline]
        fn $method(self $(, _: $value)?) -> Result<(), StopSerializingSignal> {
            Ok(())
        }
    )*};
}

macro_rules! entered {
    ($($method:ident($($argument:ty),*);)*) => {$(
        #[inline]
        fn $method(self $(, _: $argument)*) -> Result<Self, StopSerializingSignal> {
            Ok(self)
        }
    )*};
}

impl Serializer for &mut VariantHasher {
    type Ok = ();
    type Error = StopSerializingSignal;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    ignored! {
        serialize_bool(bool); serialize_char(char); serialize_f32(f32); serialize_f64(f64);
        serialize_u8(u8); serialize_u16(u16); serialize_u32(u32); serialize_u64(u64); serialize_u128(u128);
        serialize_i8(i8); serialize_i16(i16); serialize_i32(i32); serialize_i64(i64); serialize_i128(i128);
        serialize_str(&str); serialize_bytes(&[u8]); serialize_none(); serialize_unit(); serialize_unit_struct(&'static str);
    }

    entered! {
        serialize_seq(Option<usize>); serialize_map(Option<usize>); serialize_tuple(usize);
        serialize_tuple_struct(&'static str, usize); serialize_struct(&'static str, usize);
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn collect_str<T: Display + ?Sized>(self, _: &T) -> Result<(), StopSerializingSignal> {
        Ok(())
    }

    /// Overridden to skip a `Vec<u8>` without visiting each byte, which would be slow in an unoptimised build.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<(), StopSerializingSignal> {
        if type_name::<I::Item>() == type_name::<&u8>() {
            return Ok(());
        }
        items.into_iter().try_for_each(|item| item.serialize(&mut *self))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), StopSerializingSignal> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), StopSerializingSignal> {
        value.serialize(self)
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, index: u32, _: &'static str) -> Result<(), StopSerializingSignal> {
        self.add(index).map(drop)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        value: &T,
    ) -> Result<(), StopSerializingSignal> {
        value.serialize(self.add(index)?)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, StopSerializingSignal> {
        self.add(index)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, StopSerializingSignal> {
        self.add(index)
    }
}

macro_rules! compounds {
    ($($compound:ident: $($method:ident($($name:ty)?)),+;)*) => {$(
        impl $compound for &mut VariantHasher {
            type Ok = ();
            type Error = StopSerializingSignal;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Result<(), StopSerializingSignal> {
                value.serialize(&mut **self)
            })+

            #[inline]
            fn end(self) -> Result<(), StopSerializingSignal> {
                Ok(())
            }
        }
    )*};
}

compounds! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(&'static str);
    SerializeStructVariant: serialize_field(&'static str);
}
