//! Tests the merge and our own rules on what the real rustdoc writes for two small crates.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::api::exports::Exports;
use crate::api::merge::merge;
use crate::process;
use crate::rustdoc::AS_JSON;

/// The merged API of the crate `lower`, and of `upper`, which depends on it.
fn api(lower: &str, upper: &str) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let run = |program: &str, arguments: &str| {
        let mut command = Command::new(program);
        command.current_dir(&directory).env("RUSTC_BOOTSTRAP", "1").args(["--edition=2024", "--crate-type=lib"]);
        process::capture(command.args(arguments.split(' '))).unwrap();
    };
    fs::write(directory.path().join("lower.rs"), lower).unwrap();
    fs::write(directory.path().join("upper.rs"), upper).unwrap();
    run("rustc", "lower.rs --emit=metadata");
    run("rustdoc", &format!("lower.rs {AS_JSON}"));
    run("rustdoc", &format!("upper.rs {AS_JSON} --extern=lower=liblower.rmeta"));
    let read = |name| serde_json::from_slice(&fs::read(directory.path().join(format!("doc/{name}.json"))).unwrap());
    merge(&["lower", "upper"].map(|name| read(name).unwrap())).unwrap()
}

fn named<'a>(api: &'a Value, name: &str) -> Vec<&'a Value> {
    api["index"].as_object().unwrap().values().filter(|item| item["name"] == name).collect()
}

#[test]
fn a_reexport_leads_to_the_definition_in_the_other_crate() {
    let api = api("mod private { pub enum Moved { A } } pub use private::Moved;", "pub use lower::Moved;");
    let import = &api["index"][named(&api, "upper")[0]["inner"]["module"]["items"][0].to_string()];
    assert_eq!(import["inner"]["use"]["id"], named(&api, "Moved")[0]["id"]);
}

#[test]
fn of_the_private_items_only_fields_and_sealing_traits_remain() {
    let lower = "pub struct Open { field: Inner } struct Inner; impl Open { fn helper() {} pub fn method() {} }
        trait Sealed {} pub trait Closed: Sealed {}";
    let api = api(lower, "");
    let counts = ["field", "method", "Sealed", "Inner", "helper", "borrow_mut"].map(|name| named(&api, name).len());
    assert_eq!(counts, [1, 1, 1, 0, 0, 0]);
}

#[test]
fn hidden_paths_are_left_out() {
    let api =
        api("pub struct Id;", "#[doc(hidden)] pub use lower::Id; #[doc(hidden)] pub mod all { pub use lower::*; }");
    assert_eq!(named(&api, "upper")[0]["inner"]["module"]["items"], Value::Array(Vec::new()));
}

#[test]
fn a_new_type_must_be_able_to_grow_or_say_why_not() {
    let old = api("", "pub enum Released { A }");
    let lower = "pub enum Released { A }
        pub enum Frozen { A } pub struct Fields { pub a: u8 } pub struct Tuple(pub u8); pub fn Fields() {}
        #[non_exhaustive] pub enum Growing { A } #[non_exhaustive] pub struct Options { pub a: u8 }
        pub struct Mixed { pub a: u8, b: u8 } pub struct Unit; pub(crate) enum Private { A }
        #[expect(clippy::exhaustive_enums, reason = \"a vote is granted or not\")] pub enum Vote { Yes, No }
        #[expect(clippy::exhaustive_enums)] pub enum Unexplained { A }
        #[doc(hidden)] pub mod hidden { pub enum Internal { A } pub enum Leaked { A } }";
    let upper = "pub use lower::{Frozen, Released, hidden::Leaked};
        mod private { pub enum Globbed { A } } pub use private::*; pub mod cycle { pub use crate::*; }";
    let new = api(lower, upper);
    let found = Exports::of(&new).new_exhaustive_types(&Exports::of(&old)).join(" ");
    assert_eq!(found, "lower::Fields lower::Frozen lower::Tuple lower::Unexplained upper::Globbed upper::Leaked");
}

#[test]
fn a_lost_reexport_of_a_third_party_is_found() {
    let old = api("pub use std::time::{Duration, Instant};", "");
    let new = api("pub use std::time::Duration;", "");
    assert_eq!(Exports::of(&new).lost_reexports(&Exports::of(&old)), ["lower::Instant"]);
    assert!(Exports::of(&old).lost_reexports(&Exports::of(&new)).is_empty());
}
