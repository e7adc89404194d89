//! Loopback before and after the cluster's first token, and the host names that work without a token.

use blockraft_catalog::settings_records::cid_of;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::{Consistency, Node, OwnerUpdate};
use blockraft_transport::Network;
use blockraft_types::NodeId;

use crate::caller::AddressScope;
use crate::tests::client::ask;
use crate::tests::cold_site::until;
use crate::tests::machine::Machine;
use crate::tests::owners::owned_token;
use crate::tests::secure::token;
use crate::tests::site::Site;
use crate::{HttpConfig, TokenName, TokenScope};

/// A read through each front end: the RPC, the pinning service, the console, the metrics and the gateway.
async fn reads(site: &Site, headers: &[&str]) -> [u16; 5] {
    [
        ask(site.api, "POST", "/api/v0/pin/ls", headers).await.status,
        site.ask_api("/pins", headers).await.status,
        site.ask_api("/references", headers).await.status,
        site.ask_api("/metrics", headers).await.status,
        site.get("/ipfs/bafkqaaa", headers).await.status,
    ]
}

async fn revoke(node: &Node, name: &str) {
    let name = name.parse::<TokenName>().unwrap().token_label();
    let expected = node.reference(name.clone(), Consistency::Local).await.unwrap().value.map(|known| known.target);
    node.change_reference(ReferenceChange { name, expected, target: None }).await.unwrap();
}

async fn catch_up(node: &Node) {
    until(async || node.count(Consistency::Linearizable).await.is_ok()).await;
}

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}")
}

#[tokio::test]
async fn the_first_token_closes_every_front_end_on_loopback() {
    let site = Site::new().await;
    let node = &site.access.node;
    assert_eq!(reads(&site, &[]).await, [200; 5]);
    assert_eq!(reads(&site, &[&bearer("blockraft_unknown_00")]).await, [401; 5]);

    let reader = bearer(&token(node, "reader", TokenScope::Read, None, None).await);
    let tenant = bearer(&owned_token(node, "alice", "alice", OwnerUpdate::default()).await);
    catch_up(node).await;
    assert_eq!(reads(&site, &[]).await, [401; 5]);
    assert_eq!(reads(&site, &[&bearer("none")]).await, [401; 5]);
    assert_eq!(reads(&site, &[&reader]).await, [200; 5]);
    assert_eq!(reads(&site, &[&tenant]).await, [200, 200, 200, 403, 200]);
    assert_eq!(ask(site.api, "POST", "/api/v0/repo/gc", &[&reader]).await.status, 403);
    let refused = ask(site.api, "POST", "/api/v0/repo/gc", &[]).await;
    assert_eq!(refused.status, 401);
    assert!(["blockraft token add", "--api-auth"].iter().all(|words| refused.text().contains(words)));
    for path in ["/health", "/"] {
        for host in ["Host: localhost", "Host: proxy.example"] {
            assert_eq!(site.ask_api(path, &[host]).await.status, 200, "{path} {host}");
        }
    }
}

#[tokio::test]
async fn the_marker_keeps_a_new_server_closed_after_the_last_token_is_revoked() {
    let node = Site::new().await.access.node;
    let former = bearer(&token(&node, "former", TokenScope::Admin, None, None).await);
    let name = Label::new(ReservedReferenceKind::TokensRequired.prefix()).unwrap();
    node.change_reference(ReferenceChange { name, expected: None, target: Some(ReferenceTarget(cid_of(&()))) })
        .await
        .unwrap();
    revoke(&node, "former").await;
    catch_up(&node).await;
    let site = Site::of_node(node).await;
    assert_eq!(reads(&site, &[]).await, [401; 5]);
    assert_eq!(reads(&site, &[&former]).await, [401; 5]);
}

#[tokio::test]
async fn a_member_that_missed_the_first_token_reveals_nothing_newer_and_changes_nothing() {
    let network = Network::new();
    let first = Machine::new(1).node(&network, 1).await;
    let _second = Machine::new(2).node(&network, 1).await;
    let third = Site::of_node(Machine::with_default_timeout(3).node(&network, 1).await).await;
    catch_up(&third.access.node).await;
    assert_eq!(third.ask_api("/references", &[]).await.status, 200);
    for other in [1, 2] {
        network.disconnect(NodeId(other), NodeId(3));
    }
    catch_up(&first).await;
    token(&first, "ci", TokenScope::Read, None, None).await;
    assert_eq!(ask(third.api, "POST", "/api/v0/files/mkdir?arg=/a", &[]).await.status, 500);

    // Both requests start before the member can know of the token.
    let heal = async {
        for other in [1, 2] {
            network.reconnect(NodeId(other), NodeId(3));
        }
    };
    let write = ask(third.api, "POST", "/api/v0/files/mkdir?arg=/a", &[]);
    let (read, write, ()) = tokio::join!(third.ask_api("/references", &[]), write, heal);
    assert!(read.status >= 400 && write.status >= 400, "{read:?} {write:?}");
    catch_up(&third.access.node).await;
    assert_eq!(reads(&third, &[]).await, [401; 5]);
    let root = Label::new(ReservedReferenceKind::MfsRoot.prefix()).unwrap();
    assert!(first.reference(root, Consistency::Linearizable).await.unwrap().value.is_none());
}

#[tokio::test]
async fn without_tokens_no_route_with_data_is_served_under_an_unknown_host_name() {
    let mut config = HttpConfig::new("1.2.3");
    config.insecure = true;
    config.gateway_url = Some("http://own.example:8080".parse().unwrap());
    let site = Site::reached_from(AddressScope::Elsewhere, 1, config).await;
    let foreign = "Host: other.example:5001";
    assert_eq!(reads(&site, &[foreign, "Origin: http://other.example:5001"]).await, [403; 5]);
    // A page can hide that its reads come from a browser, but not that its POST requests do.
    assert_eq!(reads(&site, &[foreign]).await, [200, 403, 403, 403, 403]);
    for path in ["/overview", "/page/pins", "/page/owners", "/references/www"] {
        assert_eq!(site.ask_api(path, &[foreign]).await.status, 403, "{path}");
    }
    assert_eq!(site.ask_api("/health", &[foreign]).await.status, 200);
    assert_eq!(site.get("/health", &[foreign]).await.status, 200);
    for host in ["10.1.2.3:5001", "[fd00::1]:5001", "node-2:5001", "blockraft.ipfs.svc.cluster.local", "own.example"] {
        assert_eq!(reads(&site, &[&format!("Host: {host}")]).await, [200; 5], "{host}");
    }
    let reader = bearer(&token(&site.access.node, "reader", TokenScope::Read, None, None).await);
    assert_eq!(reads(&site, &[foreign, &reader]).await, [200; 5]);
}
