//! Unusual uploads. Kubo 0.40.1 gave the CIDs.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use blockraft_node::Consistency;
use futures::stream;
use serde_json::json;

use crate::rpc::tests::client::{Served, TestResponse, serve};
use crate::rpc::upload::{BodyChunks, MultipartUpload};

#[tokio::test]
async fn names_are_bytes_in_every_notation() {
    let served = serve().await;
    for (parameters, cid) in [
        ("filename=\"caf%E9\"", LATIN),
        ("filename=\"caf\u{e9}\"", LATIN),
        ("name=\"filename=b;\"; FileName=a", WITH_A),
        ("filename*=UTF-8''caf%C3%A9", "QmTueQ6V9GwzCs9wYSYKq5eEZHsdDcF4xNRqY8k2zgZQ3c"),
        ("filename=\"a+b%20 100%\"", "QmUeE5LeNp5upqRuXFpCDZFgnAXEqXnqyzXHnn3jqXCW5o"),
        (r#"filename="a\\b\c\"""#, "QmZrqJo2YC3mpXZLSxaENNrBsJbEH28MRzdUG9LaQJEtqn"),
        ("name=\"file?mode=0755&mtime=5\"; filename=a\r\nmode: 0755\r\nmtime: 5", WITH_A),
    ] {
        let lines = add(&served, "wrap-with-directory", &(part(parameters, "x") + END)).await.lines();
        assert_eq!(lines.last().unwrap()["Hash"], cid, "{parameters}");
    }
}

#[tokio::test]
async fn trees_have_the_roots_of_kubo() {
    let served = serve().await;
    let skip = "empty-dirs=false";
    let skip_and_wrap = "empty-dirs=false&wrap-with-directory";
    for (options, parts, cid) in [
        ("", vec![directory("d"), file("d%2Fcaf%E9")], LATIN),
        ("", vec![directory("d"), file("d/a"), directory("d/e")], WITH_A_AND_E),
        (skip, vec![directory("d"), file("d/a"), directory("d/e")], WITH_A),
        (skip, vec![directory("d"), file("d/a"), directory("d/e"), directory("d/e/f")], WITH_A_AND_E),
        (skip, vec![directory("d")], EMPTY),
        (skip_and_wrap, vec![directory("d"), file("a")], WITH_A),
        (skip_and_wrap, vec![directory("d")], EMPTY),
        ("", vec![directory(""), file("a")], WITH_A),
        ("", vec![directory("d"), file("d/b"), directory("d"), file("d/a")], WITH_A),
        ("", vec![typed("d", "Application/X-Directory; charset=utf-8", "")], EMPTY),
        ("", vec![typed("d", "multipart/form-data", ""), file("d/a")], WITH_A),
        ("", vec![typed("l", "application/symlink; a=b", "x")], "QmPzuFkEipnbUaKXi5W7iZrLKtYJkPVn6vjqvqSBhH3Qjb"),
    ] {
        let lines = add(&served, options, &(parts.concat() + END)).await.lines();
        assert_eq!(lines.last().unwrap()["Hash"], cid, "{options} {parts:?}");
    }
}

#[tokio::test]
async fn what_would_be_dropped_is_refused() {
    let served = serve().await;
    for (parts, words) in [
        (file("d/a") + &part("filename=d/a", "y"), "two different files"),
        (typed("d", "application/x-directory", "x"), "has content"),
        (typed("d", "multipart/form-data; boundary=in", &(file("a") + END).replace("--line", "--in")), "has content"),
        (part("filename=\"a", "x"), "closing quote"),
        (part("filename=a\r\nContent-Transfer-Encoding: quoted-printable", "=78"), "Content-Transfer-Encoding"),
    ] {
        let response = add(&served, "", &(parts + END)).await;
        assert!(response.status == 400 && response.failure().contains(words), "{words}: {}", response.text());
    }
    assert_eq!(served.post("pin/ls").await.json(), json!({ "Keys": {} }));
    let equal = add(&served, "", &(file("d/a").repeat(2) + END)).await.lines();
    assert_eq!(equal.last().unwrap()["Hash"], WITH_A, "an equal file loses nothing");
}

#[tokio::test]
async fn a_body_that_is_cut_anywhere_fails() {
    let served = serve().await;
    let body = directory("d") + &file("d/a") + END;
    for length in 0..body.len() {
        add(&served, "only-hash", &body[..length]).await.failure();
    }
    assert_eq!(add(&served, "only-hash", &body).await.lines().len(), 2);
}

#[tokio::test]
async fn implied_directories_and_their_paths_are_bounded() {
    let served = serve().await;
    for (parts, padding, words) in [(1_025, 0, "131072 directories"), (70, 3_800, "bytes of paths")] {
        let below = "x".repeat(padding) + &"/a".repeat(127);
        let body: String = (0..parts).map(|number| directory(&format!("{number}{below}"))).collect();
        assert!(add(&served, "only-hash", &(body + END)).await.failure().contains(words));
    }
}

#[tokio::test]
async fn small_parts_do_not_draw_the_body_into_memory() {
    let taken = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&taken);
    let endless = stream::repeat_with(move || {
        counter.fetch_add(1, Ordering::Relaxed);
        io::Result::Ok(file("a").repeat(100))
    });
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, FORM.parse().unwrap())]);
    let mut upload =
        MultipartUpload::of(&headers, BodyChunks::of(Body::from_stream(endless), Duration::from_secs(600))).unwrap();
    for _ in 0..250 {
        assert_eq!(upload.next().await.unwrap().unwrap().into_bytes(1).await.unwrap().unwrap(), "x");
    }
    assert_eq!(taken.load(Ordering::Relaxed), 3);
}

#[tokio::test]
async fn a_small_upload_and_its_pin_take_one_entry() {
    let served = serve().await;
    let applied = async || served.node.has_many(&[], Consistency::Linearizable).await.unwrap().position.index.0;
    // The first upload opens the node's sessions.
    served.upload("add", &[("", b"first")]).await.json();
    for (command, key) in [("add", "Hash"), ("add?cid-version=1", "Hash"), ("block/put?pin=true", "Key")] {
        let before = applied().await;
        let added = served.upload(command, &[("", command.as_bytes())]).await.json();
        assert_eq!(applied().await, before + 1, "{command}");
        let cid = added[key].as_str().unwrap();
        assert_eq!(served.post(&format!("pin/ls?arg={cid}")).await.json()["Keys"][cid]["Type"], "recursive");
        assert_eq!(served.post(&format!("cat?arg={cid}")).await.text(), command);
    }
}

#[tokio::test]
async fn a_single_block_with_a_link_is_not_pinned_as_a_leaf() {
    let served = serve().await;
    let leaf = served.upload("block/put", &[("", b"leaf")]).await.json()["Key"].as_str().unwrap().to_owned();
    served.upload("dag/put?pin=true", &[("", json!([{ "/": leaf }]).to_string().as_bytes())]).await.json();
    assert!(served.post(&format!("pin/ls?arg={leaf}")).await.text().contains("indirect"));
}

/// Sends `body` as Latin-1.
async fn add(served: &Served, options: &str, body: &str) -> TestResponse {
    let body: Vec<u8> = body.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
    served.send("POST", &format!("add?{options}"), &format!("Content-Type: {FORM}\r\n"), &body).await
}

fn file(path: &str) -> String {
    typed(path, "text/plain", "x")
}

fn directory(path: &str) -> String {
    typed(path, "application/x-directory", "")
}

fn typed(path: &str, media_type: &str, content: &str) -> String {
    part(&format!("filename=\"{path}\"\r\nContent-Type: {media_type}"), content)
}

fn part(parameters: &str, content: &str) -> String {
    format!("--line\r\nContent-Disposition: form-data; {parameters}\r\n\r\n{content}\r\n")
}

const FORM: &str = "multipart/form-data; boundary=line";
const END: &str = "--line--";

const EMPTY: &str = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn";
const LATIN: &str = "QmYJCAh2upmtNV5jk6tYqxi8XBneSSevoFyVYXVEeAagKe";
const WITH_A: &str = "QmdWVbkp8PyAqVjA4dNC2zGN4cS8g4WSy6VrP9XFVHWDfZ";
const WITH_A_AND_E: &str = "QmQzjZhhYEoJZXr9fW4KCCw64b9wiJAtuAKYHbuDPfD44K";
