//! Many blocks in one response, all as of the same moment.

use blockraft_blocks::{Block, HashCode};
use blockraft_log::MemoryDisk;
use blockraft_protocol::client::{Consistency, GetResult, Operation, OperationResult, Response};
use blockraft_transport::Network;
use tokio::join;

use super::{ask, config, put, result_of, service, service_of, start};

/// A block is put while a batch reads it first. The response may contain the block or not. If not, the block must be
/// absent at the response's position.
#[tokio::test]
async fn what_a_batch_calls_absent_is_absent_at_the_position_of_its_response() {
    let service = service(1 << 20).await;
    let known = Block::hash(HashCode::Blake3, vec![1; 300]);
    result_of(put(&service, std::slice::from_ref(&known)).await);
    for consistency in [Consistency::Linearizable, Consistency::Confirmed, Consistency::Local] {
        for seed in 0..20_u8 {
            let new = Block::hash(HashCode::Blake3, vec![seed, consistency as u8, 3, 4]);
            let mut multihashes = vec![*new.multihash()];
            multihashes.extend([*known.multihash(); 30]);
            let get = ask(&service, Operation::Get { multihashes, consistency });
            let (got, written) = join!(get, put(&service, std::slice::from_ref(&new)));
            let Response::Success { position: written, .. } = written else { panic!("{written:?}") };
            let Response::Success { position, result: OperationResult::Get { blocks } } = got else {
                panic!("{got:?}")
            };
            match &blocks[0] {
                GetResult::Absent => {
                    assert!(position < written, "{consistency:?}: absent as of {position}, put at {written}");
                }
                found => assert_eq!(*found, GetResult::Present(new.into_bytes())),
            }
            assert!(blocks[1..].iter().all(|found| *found == GetResult::Present(known.bytes().clone())), "{blocks:?}");
        }
    }
}

#[tokio::test]
async fn a_response_has_one_block_while_the_memory_budget_has_nothing_to_spare() {
    let node = start(config(1, 1), &Network::new(), &MemoryDisk::new()).await;
    let budget = node.memory_budget().clone();
    let service = service_of(node);
    let blocks = [1_u8, 2].map(|byte| Block::hash(HashCode::Blake3, vec![byte; 200 << 10]));
    result_of(put(&service, &blocks).await);
    let [first, second] = blocks.each_ref().map(|block| GetResult::Present(block.bytes().clone()));
    for (total, last) in [(1_usize << 20, GetResult::LeftOut), (64 << 20, second)] {
        budget.set_total(total);
        let multihashes = blocks.iter().map(|block| *block.multihash()).collect();
        let got = ask(&service, Operation::Get { multihashes, consistency: Consistency::Linearizable }).await;
        assert!(result_of(got) == OperationResult::Get { blocks: vec![first.clone(), last] });
        assert_eq!(budget.used(), 0);
    }
}
