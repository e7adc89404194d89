//! The formats and the limit of client records, and what commands make of another member's records.

use core::time::Duration;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::UNIX_EPOCH;

use blockraft_catalog::{ReferenceTarget, ReservedReferenceKind};
use blockraft_test_inputs::check_parser;
use blockraft_transport_quic::KeyFingerprint;
use blockraft_transport_quic::pki::authority::CertificateValidity;

use crate::certificates::{CaDirectory, CertificateError, SigningAuthority};
use crate::client_records::record::{CopiedClientRecord, IN_USE, IssuedKeyRecord, KEYS, decode_copy, encode_copy};
use crate::client_records::replicate::{ReferenceChanges, changes};
use crate::init::{self, InitOptions};
use crate::own_references::ReferenceListing;

fn record(key: u8, until: u64) -> IssuedKeyRecord {
    IssuedKeyRecord {
        name: "laptop".parse().unwrap(),
        key: KeyFingerprint::from_bytes([key; 32]),
        validity: CertificateValidity {
            from: UNIX_EPOCH + Duration::from_secs(1),
            until: UNIX_EPOCH + Duration::from_secs(until),
        },
        issuer: Some(KeyFingerprint::from_bytes([0xcd; 32])),
    }
}

fn golden_copy() -> String {
    let [first, second, issuer] = ["ab", "01", "cd"].map(|byte| byte.repeat(32));
    format!("# blockraft client keys 1\nlaptop {first} 1 300 {issuer} accepted\nlaptop {second} 1 2 - revoked\n")
}

#[test]
fn records_have_their_golden_bytes_below_the_prefix_that_a_restore_drops() {
    let (name, target) = record(0xab, 300).to_reference();
    assert_eq!(format!("{KEYS}{name}"), format!("blockraft/client/key/laptop/{}", "ab".repeat(32)));
    assert_eq!(Vec::from(target.clone()), [&[1, 0x55, 0, 37, 1, 1, 0xac, 2, 1][..], &[0xcd; 32]].concat());
    assert_eq!(IssuedKeyRecord::of_reference(&name, &target), Some(record(0xab, 300)));
    assert!(
        KEYS.starts_with(ReservedReferenceKind::Client.prefix())
            && IN_USE.starts_with(ReservedReferenceKind::Client.prefix())
    );

    let copied = [
        CopiedClientRecord { record: record(0xab, 300), is_revoked: false },
        CopiedClientRecord { record: IssuedKeyRecord { issuer: None, ..record(1, 2) }, is_revoked: true },
    ];
    assert_eq!(encode_copy(&copied), golden_copy());
    assert_eq!(decode_copy(&(golden_copy() + "laptop 01")), copied);
}

#[test]
fn mutated_client_records_survive_encoding() {
    check_parser(&[golden_copy()], |bytes| {
        let records = decode_copy(&String::from_utf8_lossy(bytes));
        assert_eq!(decode_copy(&encode_copy(&records)), records);
        !records.is_empty()
    });
    let (name, target) = record(0xab, 300).to_reference();
    check_parser(&[Vec::from(target)], |bytes| {
        let target = ReferenceTarget::try_from(bytes.to_vec()).ok();
        let Some(record) = target.and_then(|target| IssuedKeyRecord::of_reference(&name, &target)) else {
            return false;
        };
        assert_eq!(IssuedKeyRecord::of_reference(&name, &record.to_reference().1), Some(record));
        true
    });
}

#[test]
fn expired_records_are_deleted_only_to_stay_within_the_limit() {
    let now = UNIX_EPOCH + Duration::from_secs(100);
    let listing: ReferenceListing = [record(1, 50), record(2, 200)].iter().map(IssuedKeyRecord::to_reference).collect();
    let own = [record(2, 200), record(3, 200), record(3, 200), record(4, 200), record(5, 50)];
    let add = |key| (record(key, 200).to_reference().0, Some(record(key, 200).to_reference().1));
    let delete = || (record(1, 50).to_reference().0, None);
    assert_eq!(changes(&own, &listing, now, 4), ReferenceChanges { changes: vec![add(3), add(4)], left_out: 0 });
    assert_eq!(
        changes(&own, &listing, now, 3),
        ReferenceChanges { changes: vec![add(3), delete(), add(4)], left_out: 0 }
    );
    assert_eq!(changes(&own, &listing, now, 2), ReferenceChanges { changes: vec![delete(), add(3)], left_out: 1 });
    assert_eq!(changes(&[], &listing, now, 2), ReferenceChanges::default());
}

/// Leaves the directory with only the cluster's copy of the client `laptop`, as on another member's volume.
fn keep_only_the_copy(dir: &Path, records: &[IssuedKeyRecord], is_revoked: bool) {
    let laptop = records.iter().filter(|record| record.name.as_str() == "laptop");
    let copied: Vec<_> = laptop.map(|record| CopiedClientRecord { record: record.clone(), is_revoked }).collect();
    fs::remove_dir_all(dir.join("issued")).unwrap();
    fs::create_dir(dir.join("issued")).unwrap();
    fs::write(dir.join("issued/cluster.txt"), encode_copy(&copied)).unwrap();
}

#[test]
fn another_members_client_is_listed_and_holds_its_name_and_the_old_ca_until_it_is_revoked() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("cluster");
    let laptop = "laptop".parse().unwrap();
    init::run(InitOptions { dir: dir.clone(), addresses: vec![SocketAddr::from(([127, 0, 0, 1], 1))] }).unwrap();
    let mut authority = CaDirectory::open(&dir).unwrap();
    authority.issue_client(&laptop, &parent.path().join("laptop")).unwrap();
    let listed = authority.clients().unwrap();
    let (records, admin) = authority.key_records().unwrap();
    assert_eq!(records.len(), 2);
    assert_eq!(admin, authority.keys_of(&"admin".parse().unwrap()).unwrap().first().copied());

    keep_only_the_copy(&dir, &records, false);
    assert_eq!(authority.clients().unwrap(), listed);
    let again = parent.path().join("again");
    assert!(matches!(authority.issue_client(&laptop, &again), Err(CertificateError::NameTaken { .. })));
    authority.renew_authority().unwrap();
    authority.renew_client(&dir.join("client")).unwrap();
    assert_eq!(authority.clients().unwrap()[1].signer, SigningAuthority::Predecessor);
    let unused = authority.check_unused();
    assert!(
        matches!(&unused, Err(CertificateError::StillInUse { clients }) if clients.contains(&laptop)),
        "{unused:?}"
    );

    keep_only_the_copy(&dir, &records, true);
    assert_eq!(authority.clients().unwrap().len(), 2);
    authority.check_unused().unwrap();
    authority.issue_client(&laptop, &again).unwrap();
}

#[test]
fn the_record_of_an_expired_key_is_listed_but_holds_no_name() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("cluster");
    init::run(InitOptions { dir: dir.clone(), addresses: vec![SocketAddr::from(([127, 0, 0, 1], 1))] }).unwrap();
    fs::create_dir_all(dir.join("issued")).unwrap();
    fs::write(dir.join("issued/cluster.txt"), golden_copy()).unwrap();
    let authority = CaDirectory::open(&dir).unwrap();
    assert_eq!(authority.clients().unwrap().len(), 2);
    authority.issue_client(&"laptop".parse().unwrap(), &parent.path().join("laptop")).unwrap();
}
