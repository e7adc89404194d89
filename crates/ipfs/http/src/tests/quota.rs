//! Quotas: nothing is stored beyond them, and what isn't stored doesn't count.

use std::time::Duration;

use blockraft_catalog::ReferenceChange;
use blockraft_node::Consistency;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use crate::tests::client::{Ending, exchange};
use crate::tests::cold_site::until;
use crate::tests::pinning::with_body;
use crate::tests::secure::{Secure, token, upload};
use crate::tests::settle::WATCHDOG;
use crate::{Token, TokenName, TokenScope};

/// What the cluster remembers as stored with the token.
async fn used(secure: &Secure, name: &str) -> u64 {
    let node = &secure.site.access.node;
    let name = name.parse::<TokenName>().unwrap();
    let target = async |label| node.reference(label, Consistency::Local).await.unwrap().value.map(|known| known.target);
    let token = Token::from_target(&target(name.token_label()).await.unwrap()).unwrap();
    token.used(target(name.usage_label()).await.as_ref()).unwrap()
}

/// Waits for the return of what a call charged ahead.
async fn until_used(secure: &Secure, name: &str, bytes: u64) {
    until(async || used(secure, name).await == bytes).await;
}

#[tokio::test]
async fn a_quota_is_used_up_to_the_last_byte_and_no_further() {
    let secure = Secure::new(|_| {}).await;
    let ci = token(&secure.site.access.node, "ci", TokenScope::Write, Some(100), None).await;
    assert_eq!(secure.post(&ci, "block/put", &[1; 60]).await.status, 200);
    let refused = secure.post(&ci, "block/put", &[2; 41]).await;
    assert!(refused.status == 507 && refused.text().contains("quota of 100 bytes is used up"), "{}", refused.text());
    assert_eq!((secure.bytes().await, used(&secure, "ci").await), (60, 60));
    assert_eq!(secure.post(&ci, "block/put", &[1; 60]).await.status, 200, "a present block needs no room");
    assert_eq!(secure.post(&ci, "block/put", &[3; 40]).await.status, 200);
    assert_eq!((secure.bytes().await, used(&secure, "ci").await), (100, 100));
    assert_eq!(secure.post(&ci, "block/put", &[4; 1]).await.status, 507);
    assert_eq!(secure.post(&ci, "version", b"").await.status, 200, "reads go on");
}

#[tokio::test]
async fn the_stand_in_of_an_inlined_root_is_charged() {
    let secure = Secure::new(|_| {}).await;
    let ci = token(&secure.site.access.node, "ci", TokenScope::Pin, Some(20), None).await;
    for (byte, status) in [(1, 200), (2, 507), (1, 200)] {
        assert_eq!(secure.post(&ci, "add?inline=true&cid-version=1", &[byte; 20]).await.status, status);
    }
    let hello = "bafkqablimvwgy3y";
    assert_eq!(secure.post(&ci, &format!("pin/add?arg={hello}"), b"").await.status, 507);
    let pin_request = with_body("POST", "/pins", &[&format!("Authorization: Bearer {ci}")], &json!({ "cid": hello }));
    assert_eq!(exchange(secure.connect(secure.site.api, "http/1.1").await, "POST", &pin_request).await.status, 507);
    assert_eq!((secure.bytes().await, used(&secure, "ci").await), (20, 20));
}

#[tokio::test]
async fn the_removal_of_a_token_ends_its_stalled_upload_and_the_import() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let ci = token(node, "ci", TokenScope::Write, None, None).await;
    let until_imports = async |count| until(async || node.imports().await.unwrap().value.len() == count).await;
    let request = upload("dag/import", &[&format!("Authorization: Bearer {ci}")], &[0; 100]);
    let mut stream = secure.connect(secure.site.api, "http/1.1").await;
    stream.write_all(&request[..request.len() - 120]).await.unwrap();
    stream.flush().await.unwrap();
    until_imports(1).await;

    let name = "ci".parse::<TokenName>().unwrap().token_label();
    let expected = node.reference(name.clone(), Consistency::Local).await.unwrap().value.map(|known| known.target);
    node.change_reference(ReferenceChange { name, expected, target: None }).await.unwrap();
    timeout(Duration::from_secs(15), until_imports(0)).await.expect("the import ends");
    let response = exchange(stream, "POST", b"").await;
    assert!(response.text().contains("token was removed"), "{}", response.text());
}

#[tokio::test]
async fn known_blocks_and_refused_ones_cost_nothing() {
    let secure = Secure::new(|_| {}).await;
    let ci = token(&secure.site.access.node, "ci", TokenScope::Write, Some(10 << 20), None).await;
    for _ in 0..2 {
        assert_eq!(secure.post(&ci, "block/put", &[1; 60]).await.status, 200);
        until_used(&secure, "ci", 60).await;
    }
    assert_eq!(secure.post(&ci, "block/put", &vec![1; 3 << 20]).await.status, 500, "too long for a block");
    assert_eq!(used(&secure, "ci").await, 60);
}

#[tokio::test]
async fn a_long_upload_stops_at_the_quota() {
    let secure = Secure::new(|_| {}).await;
    let ci = token(&secure.site.access.node, "ci", TokenScope::Write, Some(3 << 20), None).await;
    let file: Vec<u8> = (0..5_u32 << 18).flat_map(u32::to_le_bytes).collect();
    assert_eq!(secure.post(&ci, "add", &file).await.status, 507);
    // Behind lines about progress, clients learn the reason from the last line.
    let begun = secure.post(&ci, "add?progress=true", &file).await;
    assert_eq!((begun.status, begun.ending), (200, Ending::CutOff));
    let last: Value = serde_json::from_str(begun.text().lines().last().unwrap()).unwrap();
    assert_eq!((&last["Type"], &last["Code"]), (&json!("error"), &json!(0)));
    assert!(last["Message"].as_str().unwrap().contains("quota of 3145728 bytes is used up"), "{last}");
    // Blocks that were in flight arrive after the response.
    let stored = timeout(WATCHDOG, async {
        loop {
            let stored = secure.bytes().await;
            if used(&secure, "ci").await == stored {
                return stored;
            }
        }
    });
    let stored = stored.await.expect("all that isn't stored is given back");
    assert!(0 < stored && stored <= 3 << 20, "{stored}");
    // Blocks beside those of the file count as well.
    let small = token(&secure.site.access.node, "small", TokenScope::Write, Some(1 << 20), None).await;
    assert_eq!(secure.post(&small, "add?chunker=size-16", &file[..1 << 20]).await.status, 507);
    let stored = secure.bytes().await - stored;
    assert!(stored <= 1 << 20, "{stored}");
}

#[tokio::test]
async fn concurrent_calls_share_one_quota() {
    let secure = Secure::new(|_| {}).await;
    let ci = token(&secure.site.access.node, "ci", TokenScope::Write, Some(50), None).await;
    let put = |number: u8| {
        let secure = &secure;
        let ci = &ci;
        async move { secure.post(ci, "block/put", &[number; 10]).await.status }
    };
    let mut statuses = join_all((0..8).map(put)).await;
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 200, 200, 200, 507, 507, 507]);
    assert_eq!((secure.bytes().await, used(&secure, "ci").await), (50, 50));
}

#[tokio::test]
async fn mfs_obeys_scopes_and_quotas() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let reader = token(node, "reader", TokenScope::Read, None, None).await;
    let writer = token(node, "writer", TokenScope::Write, Some(1000), None).await;
    let keeper = token(node, "keeper", TokenScope::Pin, None, None).await;
    for (token, command, bytes, status) in [
        (&reader, "files/write?arg=/a&create", 1, 403),
        (&writer, "files/write?arg=/a&create", 1, 200),
        (&writer, "files/write?arg=/long&create", 1000, 507),
        (&writer, "files/write?arg=/a&truncate", 1, 403),
        (&writer, "files/cp?arg=/a&arg=/b", 0, 200),
        (&writer, "files/cp?arg=/a&arg=/b&force", 0, 403),
        (&writer, "files/mv?arg=/a&arg=/c", 0, 403),
        (&writer, "files/rm?arg=/a", 0, 403),
        (&keeper, "files/write?arg=/a&truncate", 2, 200),
        (&keeper, "files/chroot?confirm", 0, 403),
        (&reader, "files/read?arg=/b", 0, 200),
        (&reader, "files/stat?arg=/long", 0, 500),
    ] {
        assert_eq!(secure.post(token, command, &vec![7; bytes]).await.status, status, "{command}");
    }
}
