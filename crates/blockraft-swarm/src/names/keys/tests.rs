//! Changes of the key files.

use std::fs;

use crate::names::keys::KeyStore;

#[test]
fn a_rename_overwrites_nothing_and_duplicates_are_found_after_every_change() {
    let directory = tempfile::tempdir().unwrap();
    let (keys, _) = KeyStore::open(directory.path()).unwrap();
    let [a, b] = ["a", "b"].map(|name| keys.add(name, None).unwrap().public());
    for (old, new) in [("a", "b"), ("a", "self"), ("self", "c"), ("a", "../c"), ("absent", "c")] {
        assert!(keys.rename(old, new).is_err(), "{old} {new}");
    }
    for (old, new) in [("a", "a"), ("a", "c"), ("b", "a")] {
        keys.rename(old, new).unwrap();
    }
    assert_eq!(["c", "a"].map(|name| keys.get(name).unwrap().public()), [a, b]);
    let bytes = keys.export("a").unwrap();
    assert!(keys.add("twin", Some(bytes.clone())).unwrap_err().message.ends_with("as a"));
    fs::write(directory.path().join("keys/a"), "damaged").unwrap();
    keys.add("other", None).unwrap();
    assert!(keys.public_keys.lock().contains_key("a"), "an unrelated file was read again");
    keys.add("twin", Some(bytes)).unwrap();
}

#[test]
fn an_rsa_key_that_cannot_sign_counts_as_damaged() {
    let directory = tempfile::tempdir().unwrap();
    let (keys, _) = KeyStore::open(directory.path()).unwrap();
    keys.add("rsa", Some(include_bytes!("../../tests/kubo/rsa.key").to_vec())).unwrap();
    let intact = keys.export("rsa").unwrap();
    // The last quarter of the file holds the two exponents and the coefficient with which a signature is computed.
    for index in (intact.len() * 3 / 4..intact.len()).step_by(50) {
        let mut damaged = intact.clone();
        damaged[index] ^= 2;
        fs::write(directory.path().join("keys/rsa"), damaged).unwrap();
        assert!(keys.export("rsa").is_err(), "{index}");
        assert!(keys.repair("rsa", &intact).unwrap(), "{index}");
    }
    assert!(!keys.repair("rsa", &intact).unwrap());
}
