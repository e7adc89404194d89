//! Token checks on a member whose replica is out of date.

use std::time::Duration;

use blockraft_catalog::ReferenceChange;
use blockraft_node::{Consistency, Node};
use blockraft_transport::Network;
use blockraft_types::NodeId;
use tokio::time::{advance, pause, resume};

use crate::caller::AddressScope;
use crate::tests::cold_site::until;
use crate::tests::machine::Machine;
use crate::tests::secure::token;
use crate::tests::site::Site;
use crate::{HttpConfig, TokenName, TokenScope};

/// Three members. The third serves HTTP and requires tokens.
struct Cluster {
    network: Network,
    first: Node,
    _second: Node,
    third: Site,
}

impl Cluster {
    async fn start() -> Self {
        let network = Network::new();
        let first = Machine::new(1).node(&network, 1).await;
        let second = Machine::new(2).node(&network, 1).await;
        let mut config = HttpConfig::new("1.2.3");
        config.tokens_on_loopback = true;
        let third =
            Site::serve(Machine::with_default_timeout(3).node(&network, 1).await, AddressScope::Loopback, config).await;
        caught_up(&first).await;
        Self { network, first, _second: second, third }
    }

    fn partition(&self) {
        for other in [1, 2] {
            self.network.disconnect(NodeId(other), NodeId(3));
        }
    }
}

async fn caught_up(node: &Node) {
    until(async || node.count(Consistency::Linearizable).await.is_ok()).await;
}

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}")
}

#[tokio::test]
async fn a_lagging_member_never_reports_a_new_token_as_invalid() {
    let cluster = Cluster::start().await;
    let first = &cluster.first;
    let third = &cluster.third;
    // A recent successful check of another token must not justify a 401.
    let old = bearer(&token(first, "old", TokenScope::Read, None, None).await);
    caught_up(&third.access.node).await;
    assert_eq!(third.get(INLINE, &[&old]).await.status, 200);
    cluster.partition();
    caught_up(first).await;
    let new = bearer(&token(first, "new", TokenScope::Read, None, None).await);
    // The lagging member can't know whether `old` was reissued with this secret.
    let wrong = bearer(&format!("blockraft_old_{}", "0".repeat(64)));
    let new = [new.as_str()];
    let wrong = [wrong.as_str()];
    let ask_all = async || {
        <[_; 4]>::from(tokio::join!(
            third.head(INLINE, &new),
            third.ask_api("/metrics", &new),
            third.ask_api("/pins", &new),
            third.get(INLINE, &wrong),
        ))
    };
    for response in ask_all().await {
        assert_eq!((response.status, response.header("retry-after")), (503, Some("1")), "{response:?}");
    }
    assert_eq!(third.get(INLINE, &[&bearer("malformed")]).await.status, 401);

    for other in [1, 2] {
        cluster.network.reconnect(NodeId(other), NodeId(3));
    }
    caught_up(&third.access.node).await;
    assert_eq!(ask_all().await.map(|response| response.status), [200, 200, 200, 401]);
}

#[tokio::test]
async fn a_partitioned_member_stops_accepting_a_revoked_token_except_for_diagnosis() {
    let cluster = Cluster::start().await;
    let first = &cluster.first;
    let third = &cluster.third;
    let header = bearer(&token(first, "ci", TokenScope::Read, None, None).await);
    let headers = [header.as_str()];
    caught_up(&third.access.node).await;
    assert_eq!(third.get(INLINE, &headers).await.status, 200);
    cluster.partition();
    assert_eq!(third.get(INLINE, &headers).await.status, 200, "an ordinary read needs no quorum round");

    caught_up(first).await;
    let name = "ci".parse::<TokenName>().unwrap().token_label();
    let expected = first.reference(name.clone(), Consistency::Local).await.unwrap().value.map(|known| known.target);
    first.change_reference(ReferenceChange { name, expected, target: None }).await.unwrap();
    pause();
    advance(DOCUMENTED_LIMIT).await;
    resume();

    for path in ["/metrics", "/overview", "/health", "/"] {
        assert_eq!(third.ask_api(path, &headers).await.status, 200, "{path}");
    }
    // On the gateway, `/metrics` can be a page of a site.
    let (content, page) = tokio::join!(third.get(INLINE, &headers), third.get("/metrics", &headers));
    assert_eq!((content.status, page.status), (503, 503));
}

/// Content that the gateway serves without a leader, so only the token check can fail.
const INLINE: &str = "/ipfs/bafkqaaa";

const DOCUMENTED_LIMIT: Duration = Duration::from_secs(30);
