//! Which edits of a type are refused.

#![expect(dead_code, reason = "the types are only traced")]

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};

use crate::schema::types::StoredType;
use crate::snapshot::{decode, encode};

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
