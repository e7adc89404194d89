//! Owners: their tokens, their pins and their quotas.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{Label, ReferenceChange};
use blockraft_node::{Consistency, Node, Owner, OwnerError, OwnerUpdate, QuotaAccount};
use bytes::Bytes;
use futures::FutureExt;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::Level;

use crate::tests::audit::Trace;
use crate::tests::client::{TestResponse, exchange};
use crate::tests::cold_site::until;
use crate::tests::fake_swarm::{FakeSwarm, remote};
use crate::tests::pinning::{read, with_body};
use crate::tests::secure::upload;
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;
use crate::{Token, TokenName, TokenScope};

/// Makes or changes an owner, and returns the text of a new token with the scope `pin`.
pub(crate) async fn owned_token(node: &Node, name: &str, owner: &str, update: OwnerUpdate) -> String {
    let name: TokenName = name.parse().unwrap();
    let owner: Owner = owner.parse().unwrap();
    node.set_owner(None, owner.clone(), update).await.unwrap();
    let (token, text) = Token::issue_for(owner, &name, [7; 32], TokenScope::Pin, None);
    let change = ReferenceChange { name: name.token_label(), expected: None, target: Some(token.to_target()) };
    node.change_reference(change).await.unwrap();
    text
}

/// A client with a token.
pub(super) struct User<'a> {
    pub(super) site: &'a Site,
    pub(super) bearer: String,
}

impl<'a> User<'a> {
    pub(super) async fn new(site: &'a Site, owner: &str, update: OwnerUpdate) -> Self {
        Self::with(site, &owned_token(&site.access.node, owner, owner, update).await)
    }

    pub(super) fn with(site: &'a Site, token: &str) -> Self {
        Self { site, bearer: format!("Authorization: Bearer {token}") }
    }

    pub(super) async fn call(&self, command: &str, file: &[u8]) -> TestResponse {
        exchange(TcpStream::connect(self.site.api).await.unwrap(), "POST", &upload(command, &[&self.bearer], file))
            .await
    }

    pub(super) async fn send(&self, method: &str, target: &str, body: &Value) -> TestResponse {
        let request = with_body(method, target, &[&self.bearer], body);
        exchange(TcpStream::connect(self.site.api).await.unwrap(), method, &request).await
    }

    /// Requests a pin, and returns its id.
    pub(super) async fn request_pin(&self, pin: &Value) -> String {
        read(&self.send("POST", "/pins", pin).await, 202)["requestid"].as_str().unwrap().to_owned()
    }

    /// Polls a pin request until the response contains `text`.
    pub(super) async fn until(&self, id: &str, text: &str) {
        let target = format!("/pins/{id}");
        let asking = async { while !self.send("GET", &target, &Value::Null).await.text().contains(text) {} };
        timeout(WATCHDOG, asking).await.expect(text);
    }

    async fn used(&self) -> Value {
        read(&self.call("repo/stat", b"").await, 200)["RepoSize"].clone()
    }
}

fn quota(bytes: u64) -> OwnerUpdate {
    let mut update = OwnerUpdate::default();
    update.quota = Some(Some(bytes));
    update
}

#[tokio::test]
async fn space_returns_after_an_unpin_and_the_usage_outlasts_a_token() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(10)).await;
    read(&alice.call("block/put?pin=true", b"sixsix").await, 200);
    read(&alice.call("block/put", b"five!").await, 507);
    assert_eq!(alice.used().await, 6);
    read(&alice.call(&format!("pin/rm?arg={}", remote("sixsix")), b"").await, 200);
    read(&alice.call("block/put", b"five!").await, 200);
    read(&alice.call(&format!("pin/add?arg={}", remote("sixsix")), b"").await, 507);
    assert_eq!(alice.used().await, 5);

    let later = User::with(&site, &owned_token(&site.access.node, "later", "alice", quota(11)).await);
    read(&later.call(&format!("pin/add?arg={}", remote("sixsix")), b"").await, 200);
    read(&later.call("add", b"1").await, 507);
    assert_eq!(later.used().await, 11);
    site.delete(&remote("five!")).await;
    assert_eq!(later.used().await, 6);
}

#[tokio::test]
async fn a_refused_upload_costs_no_quota_and_keeps_earlier_uploads() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(2_000)).await;
    read(&alice.call("block/put", &[0, 0]).await, 200);
    let file = Vec::from_iter((0..3_000_u16).flat_map(u16::to_be_bytes));
    read(&alice.call("add?chunker=size-2&raw-leaves=true", &file).await, 507);
    assert_eq!(alice.used().await, 2);
    // The block is stored, and then its pin lacks a child.
    let parent = json!({ "child": { "/": remote("absent").to_string() } }).to_string();
    read(&alice.call("dag/put?pin=true", parent.as_bytes()).await, 500);
    read(&alice.call("block/put", &[7; 1_998]).await, 200);
}

#[tokio::test]
async fn a_dropped_request_is_refunded_except_for_its_acknowledged_blocks() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(100)).await;
    let account = QuotaAccount::of_owner(&site.access.node, "alice".parse().unwrap());
    let put = |text: &'static str| account.put_many(vec![Block::hash(HashCode::default(), Bytes::from(text))]);
    put("five!").await.unwrap();
    account.acknowledge();
    put("sixsix").await.unwrap();
    assert_eq!(alice.used().await, 11);
    let request = QuotaAccount::refund_on_failure(Some(account), std::future::pending::<Result<(), ()>>());
    assert_eq!(request.now_or_never(), None);
    until(async || alice.used().await == 5).await;
}

#[tokio::test]
async fn the_oldest_garbage_is_deleted_unless_somebody_else_has_stored_it() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(10)).await;
    let bob = User::new(&site, "bob", quota(10)).await;
    let texts = Vec::from_iter((0..12).map(|number| format!("{number:10}")));
    let blocks = Vec::from_iter(texts.iter().map(|text| Block::hash(HashCode::default(), Bytes::from(text.clone()))));
    let node = &site.access.node;
    node.put(blocks[0].clone()).await.unwrap();
    for (number, text) in texts.iter().enumerate() {
        let cid = read(&alice.call("block/put", text.as_bytes()).await, 200)["Key"].as_str().unwrap().to_owned();
        let newest = *blocks[number.saturating_sub(1)].multihash();
        assert!(node.has(newest, Consistency::Linearizable).await.unwrap().value, "upload {number}");
        // A direct pin is released within its removal.
        read(&alice.call(&format!("pin/add?arg={cid}&recursive=false"), b"").await, 200);
        if number == 1 {
            node.put(blocks[1].clone()).await.unwrap();
        } else if number == 2 {
            read(&bob.call("block/put", text.as_bytes()).await, 200);
        }
        read(&alice.call(&format!("pin/rm?arg={cid}"), b"").await, 200);
    }
    let names = Vec::from_iter(blocks.iter().map(|block| *block.multihash()));
    let present = node.has_many(&names, Consistency::Linearizable).await.unwrap().value;
    assert_eq!(present[..7], [true, true, true, false, false, false, false]);
}

/// Uploads, pins and unpins a block of ten bytes.
async fn leave_garbage(user: &User<'_>, number: usize) {
    let response = user.call("block/put", format!("{number:10}").as_bytes()).await;
    let cid = read(&response, 200)["Key"].as_str().unwrap().to_owned();
    read(&user.call(&format!("pin/add?arg={cid}&recursive=false"), b"").await, 200);
    read(&user.call(&format!("pin/rm?arg={cid}"), b"").await, 200);
}

#[tokio::test]
async fn garbage_behind_a_foreign_import_refuses_no_upload_and_a_refused_upload_deletes_none() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = Site::new().await;
    let node = &site.access.node;
    let owner = "alice".parse::<Owner>().unwrap();
    let alice = User::new(&site, "alice", quota(10)).await;
    let import = node.open_import().await.unwrap();
    for number in 0..7 {
        leave_garbage(&alice, number).await;
    }
    import.end().await.unwrap();
    let refused = alice.call("block/put", &[0; 11]).await;
    assert!(refused.text().contains("up to 11 B, and 0 B of 10 B are used"), "{}", refused.text());
    node.set_owner(None, owner.clone(), quota(0)).await.unwrap();
    read(&alice.call("block/put", b"x").await, 507);
    read(&alice.call("block/put", b"").await, 200);
    assert_eq!(node.owner_garbage_bytes(&owner).await.unwrap(), 70);
    let deletions = || Vec::from_iter(trace.lines("audited").into_iter().filter(|line| line.contains("owner/gc")));
    assert_eq!(deletions(), [""; 0]);
    node.set_owner(None, owner.clone(), quota(10)).await.unwrap();
    read(&alice.call("block/put", b"x").await, 200);
    assert_eq!(node.owner_garbage_bytes(&owner).await.unwrap(), 10);
    let line = r#"who="cluster" action="owner/gc" objects=["6 blocks", "60 bytes"] outcome="done" owners=["alice"]"#;
    assert_eq!(deletions(), [line]);
}

#[tokio::test]
async fn each_refusal_for_the_quota_gives_the_usage_and_names_unpinned_uploads() {
    let site = Site::new().await;
    let mut update = quota(10);
    update.grant.push(Label::new("www").unwrap());
    let alice = User::new(&site, "alice", update).await;
    let stored = site.add_block(Codec::RAW, "five!").await;
    read(&alice.call("block/put", b"sixsix").await, 200);
    for refused in [
        alice.call("block/put", b"other").await,
        alice.call(&format!("pin/add?arg={stored}"), b"").await,
        alice.send("PUT", &format!("/references/www?cid={stored}"), &Value::Null).await,
    ] {
        let text = read(&refused, 507).to_string();
        assert!(text.contains("5 B, and 6 B of 10 B are used, 6 B of that by unpinned uploads"), "{text}");
    }
}

#[tokio::test]
async fn a_refused_pin_gives_the_size_of_its_dag() {
    let site = Site::new().await;
    let leaf = site.add_block(Codec::RAW, "x".repeat(100)).await;
    // A DAG-CBOR link: tag 42, and the CID after a zero byte.
    let link = [&[0xd8, 42, 0x58, 37, 0][..], &leaf.to_bytes()].concat();
    let root = site.add_block(Codec::DAG_CBOR, link).await;
    let alice = User::new(&site, "alice", quota(50)).await;
    let text = read(&alice.call(&format!("pin/add?arg={root}"), b"").await, 507).to_string();
    assert!(text.contains("(it needs at least 141 B, and "), "{text}");
}

#[tokio::test]
async fn the_gc_of_an_owner_deletes_only_the_unpinned_uploads_that_it_alone_has_stored() {
    let site = Site::new().await;
    let node = &site.access.node;
    let alice = User::new(&site, "alice", quota(20)).await;
    let bob = User::new(&site, "bob", quota(20)).await;
    let texts = ["lost", "pins", "both", "ours", "bobs", "none"];
    let blocks = texts.map(|text| Block::hash(HashCode::default(), Bytes::from(text)));
    read(&alice.call("block/put?pin=true", b"pins").await, 200);
    for (user, text) in [(&alice, b"lost"), (&alice, b"both"), (&alice, b"ours"), (&bob, b"both"), (&bob, b"bobs")] {
        read(&user.call("block/put", text).await, 200);
    }
    node.put(blocks[3].clone()).await.unwrap();
    node.put(blocks[5].clone()).await.unwrap();
    read(&alice.call("block/put", b"too much").await, 507);

    let name: TokenName = "writer".parse().unwrap();
    let (token, text) = Token::issue_for("alice".parse().unwrap(), &name, [7; 32], TokenScope::Write, None);
    let change = ReferenceChange { name: name.token_label(), expected: None, target: Some(token.to_target()) };
    node.change_reference(change).await.unwrap();
    assert_eq!(User::with(&site, &text).call("repo/gc", b"").await.status, 403);

    let removed = alice.call("repo/gc", b"").await;
    assert!(removed.status == 200 && removed.text().contains(&remote("lost").to_string()), "{}", removed.text());
    let names = blocks.each_ref().map(|block| *block.multihash());
    let present = node.has_many(&names, Consistency::Linearizable).await.unwrap().value;
    assert_eq!(present, [false, true, true, true, true, true]);
    assert_eq!([alice.used().await, bob.used().await], [12, 8]);
    read(&alice.call("block/put", b"too much").await, 200);
}

#[tokio::test]
async fn a_pin_request_beyond_the_quota_fails_and_goes_on_when_there_is_space() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(4)).await;
    let id = alice.request_pin(&json!({ "cid": site.add_block(Codec::RAW, "five!").await.to_string() })).await;
    alice.until(&id, "quota is too small for the pin (it needs at least 5 B, and 0 B of 4 B are used)").await;
    alice.until(&id, "\"failed\"").await;
    site.access.node.set_owner(None, "alice".parse().unwrap(), quota(5)).await.unwrap();
    alice.until(&id, "\"pinned\"").await;
    assert_eq!(alice.used().await, 5);
}

#[tokio::test]
async fn each_owner_pays_for_its_own_fetch() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    swarm.supply("five!");
    let alice = User::new(&site, "alice", quota(4)).await;
    let bob = User::new(&site, "bob", quota(5)).await;
    let command = format!("pin/add?arg={}", remote("five!"));
    let refused = alice.call(&command, b"").await;
    assert!(refused.text().contains("quota is too small for the blocks"), "{}", refused.text());
    read(&bob.call(&command, b"").await, 200);
    assert_eq!([alice.used().await, bob.used().await], [0, 5]);
}

#[tokio::test]
async fn no_token_passes_to_a_later_owner_of_the_same_name() {
    let site = Site::new().await;
    let node = &site.access.node;
    let alice = || "alice".parse::<Owner>().unwrap();
    let name: TokenName = "old".parse().unwrap();
    let target = Some(Token::issue_for(alice(), &name, [7; 32], TokenScope::Pin, None).0.to_target());
    let change =
        |expected, target| node.change_reference(ReferenceChange { name: name.token_label(), expected, target });
    change(None, target.clone()).await.unwrap();
    assert_eq!(node.set_owner(None, alice(), quota(1)).await, Err(OwnerError::HasToken("old".to_owned())));
    change(target, None).await.unwrap();
    owned_token(node, "new", "alice", quota(1)).await;
    assert_eq!(node.remove_owner(None, alice()).await.unwrap_err(), OwnerError::HasToken("new".to_owned()));
}

#[tokio::test]
async fn a_pin_with_the_name_of_a_version_can_be_removed_on_the_page_unless_it_is_one() {
    let site = Site::new().await;
    let node = &site.access.node;
    let www = Label::new("www").unwrap();
    let staged = site.add_block(Codec::RAW, "staged").await;
    let served = site.add_block(Codec::RAW, "served").await;
    let mut update = OwnerUpdate::default();
    update.grant.push(www.clone());
    let alice = User::new(&site, "alice", update).await;
    let pins = node.pin_set().of_owner("alice".parse().unwrap());
    node.keep_versions_in(None, www.clone(), 1).await.unwrap();
    Box::pin(pins.deploy(&www, &served, |_| true)).await.unwrap();
    read(&alice.call(&format!("pin/add?arg={staged}&name=blockraft/ref/www"), b"").await, 200);
    for (cid, status) in [(staged, 202), (served, 409)] {
        let target = format!("/page/pins/{}", pins.of(&cid).await.unwrap()[0].id.unwrap());
        assert_eq!(alice.send("DELETE", &target, &Value::Null).await.status, status);
    }
}

#[tokio::test]
async fn sharing_needs_the_right() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "here").await.to_string();
    for (owner, may_share, statuses) in [("alice", true, [200, 200, 202]), ("bob", false, [403; 3])] {
        let mut update = OwnerUpdate::default();
        update.may_share = Some(may_share);
        let user = User::new(&site, owner, update).await;
        let responses = [
            user.call("add?pin-name=public/a", b"file").await,
            user.call(&format!("pin/add?arg={cid}&name=public/b"), b"").await,
            user.send("POST", "/pins", &json!({ "cid": cid, "name": "public/c" })).await,
        ];
        assert_eq!(responses.map(|response| response.status), statuses, "{owner}");
    }
}

#[tokio::test]
async fn an_owners_token_never_passes_for_one_without_an_owner() {
    let site = Site::new().await;
    let name = "gone".parse().unwrap();
    let owned = Token::issue_for("a".repeat(64).parse().unwrap(), &name, [7; 32], TokenScope::Pin, Some(u64::MAX));
    let plain = Token::issue(&name, [7; 32], TokenScope::Pin, None, None);
    for ((token, text), is_owned) in [(owned, true), (plain, false)] {
        let as_released = token.to_target().record::<([u8; 32], TokenScope, Option<u64>, Option<u64>)>();
        assert_eq!(as_released.is_err(), is_owned);
        assert_eq!(Token::from_target(&token.to_target()).unwrap(), token);
        // The cluster knows neither token, and the address is on loopback.
        assert_eq!(User::with(&site, &text).call("pin/ls", b"").await.status, 401, "owned: {is_owned}");
    }
}

#[tokio::test]
async fn an_import_of_stored_blocks_reports_the_quota_for_each_root() {
    let site = Site::new().await;
    let alice = User::new(&site, "alice", quota(10)).await;
    let bob = User::new(&site, "bob", quota(5)).await;
    read(&alice.call("block/put?pin=true", b"sixsix").await, 200);
    let car = alice.call(&format!("dag/export?arg={}", remote("sixsix")), b"").await.body;
    let response = bob.call("dag/import", &car).await;
    assert_eq!(response.status, 200, "{}", response.text());
    let line: Value = serde_json::from_slice(&response.body).unwrap();
    assert!(line["Root"]["PinErrorMsg"].as_str().unwrap().contains("quota"), "{line}");
    assert_eq!(bob.used().await, 0);
}
