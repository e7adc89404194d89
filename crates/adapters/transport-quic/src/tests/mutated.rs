//! Mutated names, fingerprints and preambles.

use blockraft_test_inputs::check_parser;

use crate::frame::FramePreamble;
use crate::revoked_keys::KeyFingerprint;
use crate::subject::Subject;

#[test]
fn mutated_subjects_have_one_encoding() {
    let id = "0123456789abcdef".repeat(2);
    check_parser(&[format!("blockraft://{id}/node/300/{id}"), format!("blockraft://{id}/client/backup-7")], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        text.parse::<Subject>().inspect(|subject| assert_eq!(subject.to_string(), text)).is_ok()
    });
}

#[test]
fn mutated_fingerprints_round_trip_in_lower_case() {
    check_parser(&["0123456789abcDEF".repeat(4)], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        text.parse::<KeyFingerprint>().inspect(|key| assert_eq!(key.to_string(), text.to_lowercase())).is_ok()
    });
}

#[test]
fn mutated_preambles_round_trip() {
    let samples =
        [(1, 0), (300, u32::MAX)].map(|(header_bytes, body_bytes)| FramePreamble { header_bytes, body_bytes }.encode());
    check_parser(&samples.each_ref().map(|sample| &sample[1..]), |bytes| {
        let Some(preamble) = FramePreamble::decode(bytes) else { return false };
        assert_eq!(FramePreamble::decode(&preamble.encode()[1..]), Some(preamble));
        true
    });
}
