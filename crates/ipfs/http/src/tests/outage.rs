//! The gateway of a node whose cluster has lost its majority.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_transport::Network;
use tokio::time::timeout;

use crate::tests::machine::Machine;
use crate::tests::settle::WATCHDOG;

#[tokio::test]
async fn without_a_majority_the_gateway_serves_the_blocks_of_its_node() {
    let network = Network::new();
    let [first, second, third] = &[Machine::new(1), Machine::new(2), Machine::with_default_timeout(3)];
    let [first, second, third] =
        [first.start(&network, 1).await, second.start(&network, 1).await, third.start(&network, 1).await];
    let file = first.add(b"a file of several blocks").await.into_entry("").cid;
    let block = first.add_block(Codec::RAW, "a block").await;
    let providers = format!("/routing/v1/providers/{block}");
    let absent = Block::hash(HashCode::Sha2_256, "absent").cid(Codec::RAW);
    let [file, block, absent] =
        [format!("/ipfs/{file}"), format!("/ipfs/{block}?format=raw"), format!("/ipfs/{absent}")];
    for present in [&file, &block] {
        assert_eq!(third.get(present, &[]).await.status, 200, "the third node has caught up");
    }

    first.access.node.shutdown().await;
    second.access.node.shutdown().await;
    let mut roles = third.access.node.roles();
    let alone = timeout(WATCHDOG, roles.wait_for(|role| role.leader.is_none())).await;
    assert!(alone.is_ok_and(|role| role.is_ok()), "there is no leader without a majority");

    let served = third.get(&file, &[]).await;
    assert_eq!((served.status, served.body.as_slice()), (200, &b"a file of several blocks"[..]), "{}", served.text());
    assert_eq!(third.head(&block, &[]).await.status, 200);
    assert_eq!(third.get(&block, &["Cache-Control: only-if-cached"]).await.status, 200);
    // Both responses take as long as a node looks for a leader.
    let (absent, demanding) = tokio::join!(third.get(&absent, &[]), third.get(&block, &["Blockraft-Position: 0.0"]));
    assert_eq!((absent.status, demanding.status), (503, 503));
    // By now the replica is no longer up to date.
    assert!(third.get(&providers, &[]).await.text().contains("transport-ipfs-gateway-http"));
}
