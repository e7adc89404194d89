//! Golden bytes of the stored formats.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;

use crate::chunks::{HashedPage, chunk_cid, sha256};
use crate::command::{BlobAction, BlobCommand, BlobReply, CallId, LeasePurpose, NameChange, Outcome, Voter};
use crate::error::BlobRefusal;
use crate::info::BlobVersion;
use crate::options::Condition;
use crate::records::{BlobHeader, GarbageRecord, Record, Timestamp};
use crate::tests::logic::{Replica, upload};

#[test]
fn commands_replies_and_records_keep_their_encodings() {
    let mut replica = Replica::new();
    let mut lines = Vec::new();
    let mut add = |kind: &str, first: &[u8], second: &[u8]| {
        lines.push(format!("{kind} {} {}", HEXLOWER.encode(first), HEXLOWER.encode(second)));
    };
    for (action, bytes) in sample_commands() {
        let command = postcard::to_vec(&BlobCommand(action.clone())).unwrap();
        add("command", &command, &postcard::to_vec(&BlobReply(replica.apply(action, bytes))).unwrap());
    }
    replica.0.state().scan("").for_each(|(key, value)| add("record", &key, &value));
    add("record", &GarbageRecord::key(&1_u64.to_be_bytes()), &GarbageRecord(300).encode());
    let refusals = [
        BlobRefusal::NotFound,
        BlobRefusal::AlreadyExists,
        BlobRefusal::VersionMismatch,
        BlobRefusal::InvalidName,
        BlobRefusal::Expired,
        BlobRefusal::Incomplete,
        BlobRefusal::Damaged,
    ];
    let refusals = postcard::to_vec(&refusals.map(Outcome::Refused)).unwrap();
    add("outcomes", &refusals, &postcard::to_vec(&Outcome::Forgotten).unwrap());
    add("chunk", b"bbbb", &chunk_cid(&sha256(b"bbbb")).to_bytes());
    assert!(include_str!("golden.txt").lines().eq(&lines), "\n{}\n", lines.join("\n"));
}

/// The expected text was computed with another implementation of SHA-256.
#[test]
fn a_version_is_the_hash_of_the_page_hashes_and_the_size() {
    let text = "fd38fd2e2ccbc57c769c5765733404e5b44af72f39643eecabf8e1ab75e50934";
    let version = HashedPage::of_bytes(&vec![7; 200_000].into()).version();
    assert_eq!(version.to_string(), text);
    assert_eq!(text.to_uppercase().parse(), Ok(version));
    for wrong in ["", &text[2..], &text[1..], &text.replace('a', "é")] {
        assert!(wrong.parse::<BlobVersion>().is_err());
    }
}

/// One command of each kind with the bytes to attach. Applied in order, they leave one record of each kind but garbage.
fn sample_commands() -> Vec<(BlobAction, &'static [u8])> {
    let metadata = BTreeMap::from([("k".to_owned(), "v".to_owned())]);
    let header = BlobHeader { size: 4, version: upload(1).version, modified: Timestamp(7), metadata };
    let change = |sequence, change| BlobAction::Change { call: Some(CallId { lease: 1, sequence }), change };
    let condition = Condition::IfAbsent;
    vec![
        (BlobAction::Open(LeasePurpose::Upload), b""),
        (BlobAction::Page { content: 1, index: 0 }, b"bbbb"),
        (BlobAction::Seal { upload: upload(1), size: 4, time: Timestamp(7) }, b""),
        (change(1, NameChange::Put { name: "a".into(), condition, header: header.clone() }), b"bbbb"),
        (change(2, NameChange::Commit { name: "b".into(), condition, header, content: 1 }), b""),
        (change(3, NameChange::Copy { from: "b".into(), to: "c".into(), condition, time: Timestamp(8) }), b""),
        (change(4, NameChange::Delete { name: "b".into(), condition: Condition::IfVersion(upload(1).version) }), b""),
        (change(5, NameChange::Rename { from: "c".into(), to: "d".into(), condition: Condition::Always }), b""),
        (BlobAction::Open(LeasePurpose::Calls), b""),
        (BlobAction::Open(LeasePurpose::Download(1)), b""),
        (BlobAction::Maintain { renew: vec![1], close: vec![2] }, b""),
        (BlobAction::Suspect { voter: Voter { position: 1, count: 3, fingerprint: 9 }, leases: vec![(3, 0)] }, b""),
        (BlobAction::Sweep, b""),
    ]
}
