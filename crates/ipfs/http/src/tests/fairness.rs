//! Shares of the request slots: by owner, and otherwise by the forwarded or real address.

use blockraft_node::OwnerUpdate;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::HttpConfig;
use crate::tests::client::{ask, request};
use crate::tests::fair_slots::connect_from;
use crate::tests::owners::{User, owned_token};
use crate::tests::site::Site;

/// Starts an upload from `127.0.0.host` that never ends. `None` if it gets status 429.
async fn stall(site: &Site, host: u8, headers: &[&str]) -> Option<TcpStream> {
    let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line", "Expect: 100-continue"];
    let mut client = TcpStream::from_std(connect_from([127, 0, 0, host].into(), site.api).await).unwrap();
    let head = request("POST", "/api/v0/block/put", &[form.as_slice(), headers].concat());
    client.write_all(head.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).await.unwrap();
    assert!([b"HTTP/1.1 100", b"HTTP/1.1 429"].contains(&&status), "{}", status.escape_ascii());
    (&status == b"HTTP/1.1 100").then_some(client)
}

#[tokio::test]
async fn an_owner_has_one_share_with_any_number_of_tokens_and_addresses() {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    config.requests_max = 16;
    let site = Site::of(1, config).await;
    let bob = User::new(&site, "bob", OwnerUpdate::default()).await;
    let mut stalled = Vec::new();
    for host in 1..=16 {
        let token = owned_token(&site.access.node, &format!("alice-{host}"), "alice", OwnerUpdate::default()).await;
        stalled.extend(stall(&site, host, &[&format!("Authorization: Bearer {token}")]).await);
    }
    assert_eq!(stalled.len(), 12);
    let added = bob.call("add", b"some bytes").await;
    assert_eq!(added.status, 200, "{}", added.text());
    let added: Value = serde_json::from_slice(&added.body).unwrap();
    let unpin = format!("/api/v0/pin/rm?arg={}", added["Hash"].as_str().unwrap());
    let unpinned = ask(site.api, "POST", &unpin, &[&bob.bearer]).await;
    assert_eq!(unpinned.status, 200, "{}", unpinned.text());
}

#[tokio::test]
async fn a_forwarded_address_has_its_own_share_only_behind_a_trusted_proxy() {
    let mut config = HttpConfig::new("1.2.3");
    config.insecure = true;
    config.requests_max = 16;
    config.trusted_proxies = vec!["127.0.0.2".parse().unwrap()];
    for (proxy, is_trusted) in [(2, true), (3, false)] {
        let site = Site::of(1, config.clone()).await;
        let mut stalled = Vec::new();
        for forged in 0..16 {
            stalled.extend(stall(&site, proxy, &[&format!("X-Forwarded-For: 198.51.100.{forged}, 192.0.2.1")]).await);
        }
        assert_eq!(stalled.len(), 12);
        assert_eq!(stall(&site, proxy, &["X-Forwarded-For: 192.0.2.2"]).await.is_some(), is_trusted);
    }
}
