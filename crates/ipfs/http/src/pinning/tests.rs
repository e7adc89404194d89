//! Mutated pin requests, listing filters and request ids.

use std::sync::Arc;

use blockraft_test_inputs::check_parser;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::pinning::created_at::PinCreationTime;
use crate::pinning::entry::parse_id;
use crate::pinning::filter::PinListFilter;
use crate::pinning::pin_request::ParsedPinRequest;
use crate::tests::site::node_with;

#[tokio::test]
async fn mutated_pin_requests_keep_their_cid_and_expiry() {
    let node = node_with(1, Arc::default()).await;
    let samples = [
        json!({ "cid": "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG", "name": "é\n", "origins": ["/dns/a.test"] }),
        json!({ "cid": "bafkqaaa", "meta": { "app": "1", "blockraft.expires": "2999-01-31T12:00:00Z" }, "x": 1 }),
    ];
    check_parser(&samples.map(|sample| sample.to_string()), |bytes| {
        let Ok(posted) = ParsedPinRequest::parse(bytes, &node, &Caller::Local) else { return false };
        let sent: Value = serde_json::from_slice(bytes).unwrap();
        assert_eq!(sent["cid"].as_str().unwrap().parse(), Ok(posted.cid));
        assert_eq!(posted.expires.is_some(), sent["meta"]["blockraft.expires"].is_string());
        true
    });
}

#[test]
fn mutated_filters_stay_within_their_limits_and_their_times_survive_printing() {
    let samples = [
        "cid=bafkqaaa,bafkqaaa&cid=bafkqaaa&status=queued,pinned&limit=1000",
        "name=a+b&match=ipartial&meta=%7B%22app%22:%221%22%7D",
        "before=2026-01-31T12:00:00.000003001Z&after=1969-12-31T23:59:59+01:00",
    ];
    check_parser(&samples, |bytes| {
        let Ok(filter) = PinListFilter::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert!(
            (1..=1_000).contains(&filter.limit) && filter.roots.is_none_or(|roots| (1..=10).contains(&roots.len()))
        );
        for time in filter.query.before.into_iter().chain(filter.query.after).map(PinCreationTime) {
            assert_eq!(PinCreationTime::parse(&time.text()), Some(time));
        }
        true
    });
}

#[test]
fn mutated_request_ids_have_one_notation() {
    check_parser(&["12.0", "18446744073709551615.4294967295"], |bytes| {
        parse_id(&String::from_utf8_lossy(bytes)).inspect(|id| assert_eq!(id.to_string().as_bytes(), bytes)).is_ok()
    });
}
