//! Positions that clients carry from node to node.

use blockraft_transport::Network;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::HttpConfig;
use crate::tests::client::{TestResponse, exchange};
use crate::tests::machine::Machine;
use crate::tests::secure::upload;
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;

async fn put(site: &Site, position: &str, bytes: &[u8]) -> TestResponse {
    let header = format!("Blockraft-Position: {position}");
    let stream = TcpStream::connect(site.api).await.unwrap();
    exchange(stream, "POST", &upload("block/put", &[&header], bytes)).await
}

fn position(response: &TestResponse) -> (u64, u64) {
    let (term, index) = response.header("blockraft-position").expect("a position").split_once('.').unwrap();
    (term.parse().unwrap(), index.parse().unwrap())
}

#[tokio::test]
async fn a_follower_responds_as_of_the_position_that_a_client_saw() {
    let network = Network::new();
    let machines = [1, 2, 3].map(Machine::new);
    let [first, second, third] = &machines;
    let sites = [first.start(&network, 1).await, second.start(&network, 1).await, third.start(&network, 1).await];
    let elected = async {
        loop {
            if let Some(leader) = sites.iter().position(|site| site.access.node.is_leader()) {
                return leader;
            }
            tokio::task::yield_now().await;
        }
    };
    let leader = timeout(WATCHDOG, elected).await.expect("a leader");
    let (leader, follower) = (&sites[leader], &sites[(leader + 1) % 3]);
    let written = put(leader, "0.0", b"one").await;
    assert_eq!(written.status, 200, "{}", written.text());
    let (term, index) = position(&written);

    // The next entry doesn't exist yet, so the follower has to wait for the next write.
    let demanded = format!("Blockraft-Position: {term}.{}", index + 1);
    let headers = [demanded.as_str()];
    let (read, written) = tokio::join!(follower.get("/ipfs/bafkqaaa", &headers), put(leader, "0.0", b"two"));
    assert_eq!((read.status, written.status), (200, 200));
    assert!((term, index) < position(&read), "{read:?}");
    // Writes through a follower count as well.
    let through_follower = put(follower, "0.0", b"three").await;
    assert!(position(&written) < position(&through_follower));
    // No client has to ask for a position.
    let stream = TcpStream::connect(follower.api).await.unwrap();
    let unasked = position(&exchange(stream, "POST", &upload("block/put", &[], b"four")).await);
    assert!(position(&through_follower) < unasked);
    assert!(unasked <= position(&follower.get("/ipfs/bafkqaaa", &[]).await));
    assert!(unasked <= position(&follower.ask_api("/overview", &[]).await));
}

#[tokio::test]
async fn a_position_that_the_node_cant_reach_is_refused() {
    let cut_off = Site::of(2, HttpConfig::new("1.2.3")).await;
    let refused = cut_off.get("/ipfs/bafkqaaa", &["Blockraft-Position: 1.7"]).await;
    assert!(refused.status == 503 && refused.text().contains("as of position 1.7"), "{}", refused.text());
    refused.assert_headers(&[("retry-after", "1")]);
    let site = Site::new().await;
    for odd in ["", "7", "7.x", "-1.7"] {
        assert_eq!(put(&site, odd, b"x").await.status, 400, "{odd}");
    }
}
