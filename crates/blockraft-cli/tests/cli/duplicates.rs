//! The cost of a put whose block is present.

use blockraft_blocks::{Block, HashCode};
use blockraft_client::ClientConfig;
use blockraft_protocol::client::{
    Operation, OperationResult, PutOutcome, PutStageLatencies, PutTimesRequest, Request, Response, UnverifiedBlock,
};
use blockraft_transport_quic::ClientConnection;
use blockraft_types::Position;
use bytes::Bytes;

use crate::trio::Trio;

/// Puts a block outside a session. Returns the outcome, and the UDP payload of both directions in bytes.
async fn put(connection: &ClientConnection, block: UnverifiedBlock) -> (PutOutcome, u64) {
    let request = Request { position: Position::ZERO, operation: Operation::Put { blocks: vec![block] } };
    let (head, tail) = request.encode().unwrap().into_parts();
    let before = connection.bytes_moved();
    let (head, tail) = connection.request(head, tail).await.unwrap();
    let response = Response::decode_parts(head, tail).unwrap();
    let Response::Success { result: OperationResult::Put { outcomes }, .. } = response else {
        unreachable!("a healthy cluster answers: {response:?}")
    };
    (outcomes[0], connection.bytes_moved() - before)
}

/// How many synced writes the node has made to its log and its block store.
async fn syncs(connection: &ClientConnection) -> u64 {
    let (head, tail) = PutTimesRequest.encode().unwrap().into_parts();
    let (head, tail) = connection.request(head, tail).await.unwrap();
    let stages = PutStageLatencies::decode_parts(head, tail).unwrap().stages;
    stages.iter().filter(|stage| stage.stage.ends_with("_write")).map(|stage| stage.times.count()).sum()
}

#[tokio::test]
async fn a_present_block_costs_at_most_256_bytes_and_no_sync() {
    let mut nodes = Trio::start_with_stable_leader();
    let leader = nodes.leader();
    // Two followers could acknowledge the first put ahead of the leader's own writes.
    nodes.stop(leader % 3 + 1);
    let config = ClientConfig::load(&nodes.dir().join("blockraft-data/client")).unwrap();
    let address = &config.members.iter().find(|member| member.node.0 == leader).unwrap().address;
    let connection = ClientConnection::connect(address, &config.credentials, config.cluster).await.unwrap();
    let block = Block::hash(HashCode::Sha2_256, vec![7; 1 << 20]);
    let name = UnverifiedBlock { multihash: *block.multihash(), bytes: Bytes::new() };

    let idle = syncs(&connection).await;
    let (outcome, bytes) = put(&connection, block.into()).await;
    assert!(outcome == PutOutcome::Created && bytes > 1 << 20, "{outcome:?}, {bytes} bytes");
    let before = syncs(&connection).await;
    assert!(idle < before);

    let mut costs = Vec::new();
    for _ in 0..101 {
        let (outcome, bytes) = put(&connection, name.clone()).await;
        assert_eq!(outcome, PutOutcome::AlreadyPresent);
        costs.push(bytes);
    }
    // The median leaves out QUIC's probes for the path MTU.
    costs.sort_unstable();
    assert!(costs[50] <= 256, "{costs:?}");
    assert_eq!(syncs(&connection).await, before);
}
