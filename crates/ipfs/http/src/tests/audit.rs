//! The audit log, the request log, and the metrics of requests and pins.

use std::io;
use std::sync::Arc;

use blockraft_blocks::Codec;
use blockraft_node::internal::{RequestLog, RequestRecord};
use blockraft_node::{Owner, OwnerUpdate, PinOptions};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Level};

use crate::TokenScope;
use crate::tests::client::{ask, exchange, request};
use crate::tests::cold_site::{metrics_with, until};
use crate::tests::secure::{Secure, token};
use crate::tests::site::Site;

#[tokio::test]
async fn each_removed_object_is_logged_with_its_token_and_outcome() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let secure = Secure::new(|_| {}).await;
    let site = &secure.site;
    let node = &secure.site.access.node;
    let admin = token(node, "ops", TokenScope::Admin, None, None).await;
    let reader = token(node, "web", TokenScope::Read, None, None).await;
    let kept = site.add_block(Codec::RAW, "kept").await;
    let loose = site.add_block(Codec::RAW, "loose").await;
    for (token, command, status) in [
        (admin.as_str(), "block/put".to_owned(), 200),
        (&admin, format!("pin/add?arg={kept}"), 200),
        ("wrong", format!("pin/rm?arg={kept}"), 401),
        (&reader, format!("pin/rm/{kept}"), 403),
        (&admin, format!("block%2Frm/?arg={kept}&arg={loose}&quiet"), 200),
        (&admin, format!("pin/rm/{kept}"), 200),
        (&admin, format!("pin/rm?arg={loose}"), 500),
    ] {
        assert_eq!(secure.post(token, &command, b"x").await.status, status, "{command}");
    }
    let expected = [
        ("web", "pin/rm", &kept, "refused: 403 Forbidden"),
        ("ops", "block/rm", &kept, "refused: pinned"),
        ("ops", "block/rm", &loose, "done"),
        ("ops", "pin/rm", &kept, "done"),
        ("ops", "pin/rm", &loose, "error: not pinned or pinned indirectly"),
    ]
    .map(|(who, action, cid, outcome)| {
        format!(r#"who="token:{who}" action="{action}" objects=["{cid}"] outcome="{outcome}" from=127.0.0.1"#)
    });
    assert_eq!(trace.lines("audited"), expected);
    assert_eq!(trace.lines("requested"), [""; 0]);
}

#[tokio::test]
async fn a_removed_pin_request_is_logged_with_its_root_and_name() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "kept").await;
    let pin_request = json!({ "cid": cid.to_string(), "name": "photos" }).to_string();
    let pin_request = request("POST", "/pins", &[&format!("Content-Length: {}", pin_request.len())]) + &pin_request;
    let placed = exchange(TcpStream::connect(site.api).await.unwrap(), "POST", pin_request.as_bytes()).await;
    let placed: Value = serde_json::from_slice(&placed.body).unwrap();
    let path = format!("/pins/{}", placed["requestid"].as_str().unwrap());
    assert_eq!(ask(site.api, "DELETE", &path, &[]).await.status, 202);
    let line = format!(r#"who="local" action="DELETE {path}" objects=["{cid}", "photos"] outcome="done""#);
    assert_eq!(trace.lines("audited"), [line]);
}

#[tokio::test]
async fn a_removal_names_the_owners_that_lost_pins() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = Site::new().await;
    let node = &site.access.node;
    let cid = site.add_block(Codec::RAW, "kept").await;
    let alice: Owner = "alice".parse().unwrap();
    node.set_owner(None, alice.clone(), OwnerUpdate::default()).await.unwrap();
    node.pin_set().of_owner(alice).add(&cid, &PinOptions::default().named("a")).await.unwrap();
    let path = format!("/pins/{}", node.pin_set().of(&cid).await.unwrap()[0].id.unwrap());
    let response = ask(site.api, "DELETE", &format!("{path}?owner=alice"), &[]).await;
    assert_eq!((response.status, response.header("blockraft-ignored")), (202, None));
    let line = format!(r#"who="local" action="DELETE {path}" objects=["{cid}", "a"] outcome="done" owners=["alice"]"#);
    assert_eq!(trace.lines("audited"), [line]);
}

#[tokio::test]
async fn a_caller_that_hangs_up_is_logged() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = Site::new().await;
    let headers = ["Expect: 100-continue", "Content-Length: 99", "Content-Type: multipart/form-data; boundary=line"];
    let mut stream = TcpStream::connect(site.api).await.unwrap();
    stream.write_all(request("POST", "/api/v0/pin/rm?arg=bafkqaaa", &headers).as_bytes()).await.unwrap();
    // The command asks for the body.
    stream.read_u8().await.unwrap();
    drop(stream);
    until(async || !trace.lines("audited").is_empty()).await;
    let line = trace.lines("audited").concat();
    assert!(line.contains(r#"action="pin/rm" objects=["bafkqaaa"]"#) && !line.contains("\"done\""), "{line}");
}

#[test]
fn a_cancelled_batch_names_all_its_objects_in_bounded_lines() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let record = RequestRecord::begin(RequestLog::Audit, None, || "files/rm".to_owned());
    record.about(|| vec!["ü".repeat(600); 20]);
    record.end_object("done");
    drop(record);
    let shape = |line: &String| (line.matches("ü…").count(), line.ends_with("\"unknown\""));
    assert_eq!(Vec::from_iter(trace.lines("audited").iter().map(shape)), [(1, false), (16, true), (3, true)]);
}

#[tokio::test]
async fn the_logs_hold_no_secret_and_no_forged_line() {
    let (trace, _traced) = Trace::at(Level::DEBUG);
    let secure = Secure::new(|_| {}).await;
    let text = token(&secure.site.access.node, "ci", TokenScope::Admin, None, None).await;
    let secret = text.rsplit('_').next().unwrap();
    secure.post(&text, &format!("pin/rm?arg=a%22%0Ab&arg={text}&key={secret}"), b"").await;
    secure.post(&text, &format!("config?arg={secret}"), b"").await;
    secure.ask(secure.site.gateway, "GET", &format!("/ipfs/{text}?key={secret}"), &["Host: www.example"]).await;
    let audited = trace.lines("audited").concat();
    let requested = trace.lines("requested");
    assert!(audited.contains(r#"objects=["a\"\nb", "blockraft_ci_…"]"#), "{audited}");
    assert_eq!(requested.len(), 3, "{requested:?}");
    assert!(requested[0].starts_with(r#"who="token:ci" action="POST /api/v0/pin/rm" objects=["a"#), "{requested:?}");
    let refused = r#"who="anonymous" action="GET /ipfs/blockraft_ci_…" objects=[] outcome="401""#;
    assert!(requested[2].starts_with(refused), "{requested:?}");
    assert!(requested[2].ends_with(r#"host="www.example""#), "{requested:?}");
    assert!(!(audited + &requested.concat()).contains(secret));
}

#[tokio::test]
async fn requests_and_pins_are_counted() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "kept").await;
    assert_eq!(ask(site.api, "POST", &format!("/api/v0/pin/add?arg={cid}"), &[]).await.status, 200);
    assert_eq!(ask(site.api, "POST", "/api/v0/unheard", &[]).await.status, 404);
    assert_eq!(site.get("/ipfs/bafkqaaa", &["Via: 1.1 proxy"]).await.status, 401);
    let metrics = metrics_with(&site, "blockraft_pins{").await;
    for sample in [
        r#"http_requests_total{route="rpc",status="2xx"} 1"#,
        r#"http_requests_total{route="rpc",status="4xx"} 1"#,
        r#"http_requests_total{route="rpc",status="5xx"} 0"#,
        r#"http_requests_total{route="gateway",status="4xx"} 1"#,
        r#"http_request_seconds_bucket{route="rpc",le="+Inf"} 2"#,
        r#"pins{state="complete"} 1"#,
        r#"pins{state="incomplete"} 0"#,
    ] {
        assert!(metrics.contains(&format!("\nblockraft_{sample}\n")), "{sample}");
    }
    assert!(!metrics.contains("unheard"));
}

/// The traces of the test's thread.
#[derive(Clone, Default)]
pub(crate) struct Trace(pub(crate) Arc<Mutex<Vec<u8>>>);

impl Trace {
    pub(crate) fn at(level: Level) -> (Self, impl Sized) {
        // With a single subscriber, another test's thread could disable an event for all threads.
        let trace = Self::default();
        let second = Dispatch::new(NoSubscriber::new());
        let writer = trace.clone();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(level);
        (trace, (second, tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish())))
    }

    /// The fields of an event's lines.
    pub(crate) fn lines(&self, event: &str) -> Vec<String> {
        let (text, event) = (String::from_utf8(self.0.lock().clone()).unwrap(), format!(": {event} "));
        text.lines().filter_map(|line| Some(line.split_once(&event)?.1.to_owned())).collect()
    }
}

impl io::Write for Trace {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
