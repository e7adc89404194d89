//! The Pinning Service API loses neither pins between pages nor parts of a request.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Codec;
use blockraft_catalog::{Label, Notes};
use blockraft_input::date;
use blockraft_node::PIN_REQUEST_NOTE;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::tests::pinning::{get, open_old_pin, request_pin, send};
use crate::tests::site::Site;

/// Pages like a client that keeps whole milliseconds. Returns the length of each page.
async fn pages(site: &Site, limit: usize) -> Vec<usize> {
    let mut lengths = Vec::new();
    let mut ids = BTreeSet::new();
    let mut before = String::new();
    loop {
        let page = get(site, &format!("/pins?status=queued,pinning,pinned&limit={limit}{before}")).await;
        let results = page["results"].as_array().unwrap();
        let Some(oldest) = results.last() else { return lengths };
        assert!(results.iter().all(|pin| ids.insert(pin["requestid"].to_string())), "{page}");
        lengths.push(results.len());
        let time = date::parse_rfc3339(oldest["created"].as_str().unwrap()).unwrap();
        before = format!("&before={}", date::rfc3339(time - time % 1_000_000).unwrap());
    }
}

#[tokio::test]
async fn stored_pins_with_equal_times_or_without_a_time_are_all_listed() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "x").await;
    let label = |text: String| Label::new(text).unwrap();
    // The largest times are equal to the nanosecond.
    let early = Some(1_600_000_000_000);
    let late = Some(1_600_000_000_001);
    let last = Some(u64::MAX);
    for (number, time) in [early, last, None, early, late, None, last, early, None].into_iter().enumerate() {
        let note = time.map(|time| (label(PIN_REQUEST_NOTE.to_owned()), label(format!("{time} {cid}"))));
        let notes = Notes::new(note.into_iter().collect::<BTreeMap<_, _>>()).unwrap();
        open_old_pin(&site, &cid, label(number.to_string()), notes).await;
    }
    assert_eq!(pages(&site, 1).await, [2, 1, 3, 1, 1, 1]);
    assert_eq!(pages(&site, 2).await, [2, 4, 2, 1]);
    assert_eq!(pages(&site, 10).await, [9]);
}

#[tokio::test]
async fn simultaneous_pin_requests_at_one_node_fill_pages_exactly() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "x").await.to_string();
    join_all((0..20).map(|number| request_pin(&site, json!({ "cid": cid, "name": number.to_string() })))).await;
    assert_eq!(pages(&site, 2).await, [2; 10]);
}

#[tokio::test]
async fn fields_without_effect_are_named() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "x").await.to_string();
    let ordered = request_pin(&site, json!({ "cid": cid, "origins": ["/ip4/127.0.0.1/tcp/4001"], "nmae": "x" })).await;
    assert!(ordered["info"]["ignored"].as_str().unwrap().starts_with("nmae, origins: "), "{ordered}");
    assert!(request_pin(&site, json!({ "cid": cid, "origins": [] })).await["info"]["ignored"].is_null());
}

#[tokio::test]
async fn no_filter_is_dropped_or_misread() {
    let site = Site::new().await;
    request_pin(&site, json!({ "cid": site.add_block(Codec::RAW, "x").await.to_string(), "name": "a" })).await;
    assert_eq!(send(&site, "GET", "/pins?name=b&name=a", &Value::Null).await.status, 400);
    for (query, count) in [("name=a&name=a", 1), ("before=9999-01-01T00:00:00Z", 1), ("after=9999-01-01T00:00:00Z", 0)]
    {
        assert_eq!(get(&site, &format!("/pins?status=queued,pinning,pinned&{query}")).await["count"], count, "{query}");
    }
}

#[tokio::test]
async fn the_query_parameters_of_a_change_are_reported_as_ignored() {
    let site = Site::new().await;
    let pin = json!({ "cid": site.add_block(Codec::RAW, "x").await.to_string() });
    let response = send(&site, "POST", "/pins?expire-in=1h", &pin).await;
    assert_eq!((response.status, response.header("blockraft-ignored")), (202, Some("expire-in")));
}
