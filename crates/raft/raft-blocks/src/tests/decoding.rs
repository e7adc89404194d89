//! The hashes and copies that a put costs on its way from the caller to the stores.

use std::sync::Arc;

use blockraft_blocks::{BlockStore, MemoryStore};
use blockraft_raft::{EncodedCommand, Snapshot};
use bytes::Bytes;
use futures::future::join_all;

use crate::backend::BlockStoreBackend;
use crate::blocks::Blocks;
use crate::calls::BlockNode;
use crate::cid_command::cid_of;
use crate::command::Command;
use crate::replica::BlockStoreReplica;
use crate::tests::cids::{encode, kinds, with};
use crate::tests::group::Group;
use crate::tests::state::{block, bytes, hash};
use crate::tests::store::{Change, Cids, DIGESTS, RAW, REVERSED, Store, cid_with, data, delete, put};

fn decode<B: BlockStoreBackend>(blocks: &BlockStoreReplica<B>, commands: &[Bytes]) -> Option<Vec<B::Command>> {
    blocks.decode(commands.iter().cloned().map(EncodedCommand::from))
}

#[tokio::test(start_paused = true)]
async fn each_member_hashes_a_block_once() {
    let group = Group::of(3, 0).await;
    for (id, calls) in [(1, 1), (2, 10), (3, 100)] {
        let block = |number: u8| (cid_with(RAW, &[REVERSED as u8, 2, number, id]), Bytes::from(vec![id, number]));
        let blocks = Vec::from_iter((0..2 * calls).map(block));
        let put = |(cid, bytes): &(_, Bytes)| Change::put(*cid, bytes.clone()).unwrap();
        DIGESTS.set(0);
        let call = |pair: &[_]| group[id.into()].append_entries([put(&pair[0]), delete(0), put(&pair[1])]);
        for replies in join_all(blocks.chunks(2).map(call)).await {
            assert_eq!(replies.unwrap(), [true, false, true]);
        }
        group.catch_up().await;
        assert_eq!(DIGESTS.get(), (3 + 3) * blocks.len(), "three members, and the checks of their three stores");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_large_block_reaches_the_store_in_the_buffer_of_its_caller() {
    let mut group = Group::of(3, 0).await;
    let buffer = Bytes::from(vec![7; 1 << 20]);
    for (length, is_shared) in [(256 << 10, true), (100, false)] {
        let cid = group[2].put(buffer.slice(..length)).await.unwrap();
        group.until_missing(2, 0).await;
        assert_eq!(group.store(2).blocks()[&cid].as_ptr() == buffer.as_ptr(), is_shared);
    }
}

#[test]
fn only_a_large_block_for_a_durable_store_shares_the_memory_of_its_entry() {
    let is_shared = |blocks: Cids, length: usize| {
        let block = vec![7; length];
        let entry = Bytes::from(encode(Change::put(cid_of(RAW, &block), block).unwrap()));
        let commands = decode(&blocks.0, core::slice::from_ref(&entry)).unwrap();
        entry.as_ptr_range().contains(&commands[0].bytes().unwrap().as_ptr())
    };
    assert!(is_shared(with([]).0, 256 << 10));
    assert!(!is_shared(with([]).0, 4 << 10) && !is_shared(Cids::volatile(Store::default()), 256 << 10));
}

#[test]
pub(super) fn commands_that_are_decoded_together_keep_their_order_and_have_no_wrong_block() {
    let puts = kinds().map(|cid| Change::put(cid, data(12)).unwrap());
    let commands = Vec::from_iter([delete(1), put(1), delete(2)].into_iter().chain(puts).map(encode).map(Bytes::from));
    check(&with([]).0.0, &commands, encode);
    let encode = |command: Command| bytes(Snapshot::of_items([command])).split_off(4);
    let commands = [Command::Put(block(1)), Command::Delete(hash(1)), Command::Put(block(2))];
    let store: Arc<dyn BlockStore> = Arc::new(MemoryStore::default());
    check(&Blocks::durable(store).0, &commands.map(encode).map(Bytes::from), encode);
}

/// The last command is a put.
fn check<B: BlockStoreBackend>(app: &BlockStoreReplica<B>, commands: &[Bytes], encode: impl Fn(B::Command) -> Vec<u8>) {
    assert_eq!(Vec::from_iter(decode(app, commands).unwrap().into_iter().map(encode)), commands);
    let (last, earlier) = commands.split_last().unwrap();
    let short = last.slice(..last.len() - 1);
    for wrong in [[&short[..], b"x"].concat().into(), [&last[..], b"x"].concat().into(), short] {
        assert!(decode(app, &[earlier, &[wrong]].concat()).is_none());
    }
}
