//! Which edits of a type are refused.

#![expect(dead_code, reason = "the types are only traced")]

use core::cell::Cell;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use serde::de::{DeserializeOwned, Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::schema::trace::shape_of;
use crate::schema::types::StoredType;
use crate::snapshot::{decode, encode, encode_readable};

fn change<Old: DeserializeOwned, New: DeserializeOwned>() -> Option<String> {
    let old = decode(&encode(&StoredType::of::<Old>()).unwrap()).unwrap();
    assert!(StoredType::of::<Old>().succeed(&old, "test").is_ok());
    StoredType::of::<New>().succeed(&old, "test").err().map(|change| change.text)
}

#[track_caller]
fn accepted<Old: DeserializeOwned, New: DeserializeOwned>() {
    assert_eq!((change::<Old, New>(), change::<New, Old>()), (None, None));
}

#[track_caller]
fn refused<Old: DeserializeOwned, New: DeserializeOwned>(words: &str) {
    let text = change::<Old, New>().expect("a refusal");
    assert!(text.contains(words), "{text}");
}

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Deserialize)] $item)* };
}

types! {
    struct Transfer { from: u64, to: u64 }
    struct Swapped { to: u64, from: u64 }
    struct Renamed { #[serde(alias = "from", alias = "a")] source: u64, target: u64 }
    struct Longer { from: u64, to: u64, fee: u64 }
    struct Nested { transfer: Transfer, fee: Wrapper<u64> }
    struct NestedSwapped { transfer: Swapped, fee: u64 }
    struct Wrapper<T>(T);
    struct Guarded<T> { id: Picky, value: T }
    enum Command<T> { Add(String), Remove(T), Clear }
    enum Aliased { #[serde(alias = "Add", alias = "Put")] Insert { name: String }, Delete(u8), Clear, Stop(f32) }
    enum Shorter { Add(String), Clear }
    enum Tree<T> { Node(Box<Self>, T), Many(Vec<Self>), Leaf }
    struct User(u64);
    struct Cents(u64);
    enum Pay<A, B> { Pay(A, B) }
    enum Recursive { Add(u8), Subtract(u8), Batch(Vec<Self>) }
    enum Batched<T> { Add(u8), Subtract(u8), Batch(Vec<T>) }
    enum Reversed { Subtract(u8), Add(u8) }
    enum Simple { Add(u8), Subtract(u8) }
}

/// Rejects every value.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Picky;

impl<'de> Deserialize<'de> for Picky {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).and_then(|_| Err(D::Error::custom("invalid")))
    }
}

#[test]
fn renaming_appending_and_equal_encodings_are_accepted() {
    accepted::<Transfer, Renamed>();
    accepted::<Transfer, (u64, u32)>();
    accepted::<Transfer, [usize; 2]>();
    accepted::<Longer, Nested>();
    accepted::<Command<u8>, Aliased>();
    accepted::<Wrapper<Box<i16>>, (i64, ())>();
    accepted::<String, VecDeque<u8>>();
    accepted::<std::ffi::CString, Vec<u8>>();
    accepted::<BTreeMap<u8, bool>, BTreeSet<(u8, bool)>>();
    accepted::<Duration, (u64, u32)>();
}

#[test]
fn moved_added_and_removed_parts_are_refused() {
    refused::<Transfer, Swapped>("the field `from` has moved from position 0 to 1");
    refused::<Longer, NestedSwapped>("the field `from` has moved");
    refused::<Transfer, Longer>("the field `fee` was added");
    refused::<Longer, Transfer>("the field `fee` was removed");
    refused::<[u8; 32], [u8; 20]>("from 32 to 20");
    refused::<Command<()>, Shorter>("the variant `Clear` has moved from position 2 to 1");
    refused::<Command<Vec<Option<Transfer>>>, Command<Vec<Option<Swapped>>>>("in `Remove[].Some`");
}

#[test]
fn other_encodings_are_refused() {
    refused::<u64, i64>("an unsigned integer of 16 or more bits has become a signed");
    refused::<u8, u16>("a `u8` has become");
    refused::<f32, f64>("an `f32` has become an `f64`");
    refused::<u64, Option<u64>>("has become an enum");
    refused::<Command<Command<u8>>, Command<Command<bool>>>("in `Remove.Remove`");
    refused::<Command<u8>, Command<()>>("from 1 to 0 in `Remove`");
}

#[test]
fn validating_and_recursive_types_hide_only_the_rest_of_a_tuple() {
    refused::<Guarded<u8>, Guarded<i8>>("in `value`");
    refused::<BTreeMap<Picky, u8>, BTreeMap<Picky, i8>>("a `u8` has become");
    refused::<(SocketAddr, Transfer, u8), (SocketAddr, Transfer, i8)>("in `2`");
    refused::<Tree<u8>, Tree<i8>>("in `Node.1`");
    accepted::<(Picky, u8), (Picky, i8)>();
    accepted::<serde_json::Value, u8>();
}

#[test]
fn the_types_of_tuple_fields_may_be_renamed_but_not_moved() {
    refused::<Pay<User, Cents>, Pay<Cents, User>>("Cents` has moved from position 1 to 0 in `Pay`");
    refused::<(Picky, String), (String, Picky)>("Picky` has moved from position 0 to 1");
    refused::<BTreeMap<Picky, String>, BTreeMap<String, Picky>>("Picky` has moved");
    refused::<(Vec<User>, Vec<Cents>), (Vec<Cents>, Vec<User>)>("has moved");
    accepted::<Pay<User, Cents>, Pay<Wrapper<u64>, u64>>();
    accepted::<Pay<User, User>, Pay<User, Cents>>();
    accepted::<(u32, u64), (u64, u32)>();
}

#[test]
fn a_recursive_position_is_compared_with_the_type_that_repeats() {
    refused::<Recursive, Batched<Reversed>>("the variant `Add` has moved from position 0 to 1 in `Batch[]`");
    refused::<Batched<Reversed>, Recursive>("in `Batch[]`");
    accepted::<Recursive, Batched<Simple>>();
    accepted::<Recursive, Batched<Recursive>>();
    assert_eq!(shape_of::<Recursive>().unknown_parts(""), [""; 0]);
}

/// The bytes are those that release 0.6.0 records and prints for these types.
#[test]
fn records_and_change_ids_of_the_first_format_stay_valid() {
    fn recorded(shape: &[u8]) -> StoredType {
        decode(&[b"\x01T", shape].concat()).unwrap()
    }
    let pay = recorded(b"\x04\x0a\0\0\x01\x09\x01\x03Pay\0\x02\x04\0\0\0\x04\0\0\0");
    StoredType::of::<Pay<User, Cents>>().succeed(&pay, "command").unwrap();
    let change = StoredType::of::<Pay<User, i64>>().succeed(&pay, "command").unwrap_err();
    assert!(change.to_string().contains("fb1f73ff8d44107d"), "{change}");
    let recursive =
        recorded(b"\x05\x0a\0\0\x03\x02\x01\x03Add\0\0\x02\x01\x08Subtract\0\0\x08\x01\x05Batch\0\x01\0\0\0\0");
    StoredType::of::<Recursive>().succeed(&recursive, "command").unwrap();
}

thread_local!(static VALUES_SEEN: Cell<u32> = const { Cell::new(0) });

/// Stands for code that panics at a value which its type never writes.
fn see<T>(value: T) -> T {
    VALUES_SEEN.set(VALUES_SEEN.get() + 1);
    value
}

fn read_and_see<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    u8::deserialize(deserializer).map(see)
}

types! {
    #[serde(from = "Vec<u8>")] struct Converted;
    #[serde(from = "User")] struct ConvertedFromDerived;
    struct WithFunction(#[serde(deserialize_with = "read_and_see")] u8);
    enum VariantWithFunction { Only(#[serde(deserialize_with = "read_and_see")] u8) }
    #[serde(remote = "Self")] struct Validated(u8);
}

impl From<Vec<u8>> for Converted {
    fn from(_: Vec<u8>) -> Self {
        see(Self)
    }
}

impl From<User> for ConvertedFromDerived {
    fn from(_: User) -> Self {
        see(Self)
    }
}

impl<'de> Deserialize<'de> for Validated {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer).map(see)
    }
}

/// Looks at its first field before it reads the second.
struct Visited;

impl<'de> Deserialize<'de> for Visited {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, Self)
    }
}

impl<'de> Visitor<'de> for Visited {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("two bytes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Self, A::Error> {
        see(fields.next_element::<u8>()?);
        fields.next_element::<u8>().map(|_| self)
    }
}

#[test]
fn hand_written_code_gets_no_sample() {
    #[track_caller]
    fn check<T: DeserializeOwned>() {
        VALUES_SEEN.set(0);
        assert!(shape_of::<(T, u8)>().unknown_parts("").contains(&"1".to_owned()));
        shape_of::<Pay<(Box<T>, Wrapper<T>, [T; 2]), Guarded<Option<T>>>>();
        assert_eq!(VALUES_SEEN.get(), 0);
    }
    check::<Converted>();
    check::<ConvertedFromDerived>();
    check::<WithFunction>();
    check::<VariantWithFunction>();
    check::<Validated>();
    check::<Visited>();
    check::<Wrapper<Converted>>();
    check::<core::cmp::Reverse<Converted>>();
    decode::<Converted>(&[0]).unwrap();
    assert_eq!(VALUES_SEEN.get(), 1);
}

#[test]
fn standard_and_derived_types_hide_nothing() {
    type Standard = (Box<str>, Duration, SocketAddr, [u8; 4], HashMap<String, u8>, std::path::PathBuf, u8);
    type Derived = (Box<User>, Transfer, Tree<u8>, Vec<Picky>, Option<Picky>, Result<Picky, Cents>, u8);
    assert_eq!(shape_of::<(Standard, Derived, u8)>().unknown_parts(""), [""; 0]);
}

#[test]
fn a_value_that_would_decode_as_another_variant_is_refused() {
    #[derive(Serialize, Deserialize)]
    enum Skipping {
        Before,
        #[serde(skip)]
        Local,
        Deposit(u8),
        Withdraw(u8),
    }

    #[derive(Serialize, Deserialize)]
    struct Trimmed(#[serde(deserialize_with = "trim")] String);

    fn trim<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        String::deserialize(deserializer).map(|text| text.trim().to_owned())
    }

    let nested = || (Skipping::Before, BTreeMap::from([(1, vec![Some(Skipping::Deposit(1))])]));
    for error in [encode_readable(&Skipping::Deposit(1)).unwrap_err(), encode_readable(&nested()).unwrap_err()] {
        assert!(error.to_string().contains("becomes another variant"), "{error}");
    }
    encode_readable(&(Skipping::Before, Trimmed(" a ".to_owned()))).unwrap();
    let unordered: HashMap<u8, Result<u8, ()>> = (0..100_u8).map(|key| (key, key.checked_sub(50).ok_or(()))).collect();
    encode_readable(&unordered).unwrap();
}

#[test]
fn an_unknown_part_keeps_its_earlier_description() {
    let mut unknown = StoredType::of::<(Picky, u8)>();
    unknown.succeed(&StoredType::of::<(String, u8)>(), "test").unwrap();
    assert!(StoredType::of::<(String, i8)>().succeed(&unknown, "test").is_err());
}

#[test]
fn a_description_that_is_too_deep_is_refused() {
    let nodes = vec![(8_u32, Vec::<String>::new(), false, 1_usize); 100_000];
    assert!(decode::<StoredType>(&encode(&("name", nodes)).unwrap()).is_err());
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_the_comparison_is_caught() {
    let bugs: [(&str, fn()); 5] = [
        ("ConversionGetsSample", hand_written_code_gets_no_sample),
        ("VisitorGetsSample", hand_written_code_gets_no_sample),
        ("TupleFieldTypesUnnamed", the_types_of_tuple_fields_may_be_renamed_but_not_moved),
        ("RecursionMatchesEverything", a_recursive_position_is_compared_with_the_type_that_repeats),
        ("DecodedVariantUnchecked", a_value_that_would_decode_as_another_variant_is_refused),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}
