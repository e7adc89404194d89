use blockraft_blocks::{Block, HashCode};
use blockraft_node_core::payloads::effect::ExistingCopyPolicy;
use bytes::Bytes;
use futures::FutureExt;

use super::*;

fn store(bytes: impl Into<Bytes>, space: WriteSpaceAllowance) -> ExchangeEffect<VouchedBlock> {
    ExchangeEffect::Store {
        payload: Block::hash(HashCode::Sha2_256, bytes).into(),
        intent: ExistingCopyPolicy::Keep,
        space,
    }
}

fn ready(op: u64) -> ExchangeEffect<VouchedBlock> {
    ExchangeEffect::PutReady { op: PutId(op), holders: [].into() }
}

#[test]
fn the_receiver_wakes_once_for_all_waiting_effects_and_gets_the_last_ones() {
    let (mut sender, mut receiver) = new();
    let mut take = || receiver.take().now_or_never().map(|effects| effects.map(|effects| effects.ready));
    sender.send(|_| {});
    assert_eq!(take(), None);
    for op in [2, 1] {
        sender.send(|push| push(ready(op)));
    }
    assert_eq!([take(), take()], [Some(Some(vec![PutId(2), PutId(1)])), None]);
    sender.send(|push| push(ready(3)));
    drop(sender);
    assert_eq!([take(), take()], [Some(Some(vec![PutId(3)])), Some(None)]);
}

#[test]
fn held_effects_wake_the_receiver_once_at_their_release() {
    let (mut sender, mut receiver) = new();
    let mut take = || receiver.take().now_or_never().flatten().map(|effects| effects.ready);
    sender.hold();
    for op in [1, 2] {
        sender.send(|push| push(ready(op)));
        assert_eq!(take(), None);
    }
    sender.release();
    assert_eq!(take(), Some(vec![PutId(1), PutId(2)]));
    sender.hold();
    sender.release();
    assert_eq!(take(), None);
}

#[test]
fn only_small_blocks_outside_the_reserve_share_a_write() {
    for (length, space, shares) in [
        (SMALL_BYTES_MAX, WriteSpaceAllowance::Common, true),
        (SMALL_BYTES_MAX + 1, WriteSpaceAllowance::Common, false),
        (1, WriteSpaceAllowance::Reserve, false),
    ] {
        let (mut sender, mut receiver) = new();
        sender.send(|push| push(store(vec![0; length], space)));
        let effects = receiver.take().now_or_never().unwrap().unwrap();
        assert_eq!([effects.stores.len(), effects.others.len()], [shares, !shares].map(usize::from));
    }
}

#[test]
fn no_payload_is_kept_without_a_receiver() {
    let (mut sender, receiver) = new();
    let bytes = Bytes::from(vec![0; 10]);
    sender.send(|push| push(store(bytes.clone(), WriteSpaceAllowance::Common)));
    assert!(!bytes.is_unique());
    drop(receiver);
    sender.send(|push| push(store(bytes.clone(), WriteSpaceAllowance::Common)));
    assert!(bytes.is_unique());
}

#[test]
fn deletes_share_a_write() {
    let (mut sender, mut receiver) = new();
    let names = ["a", "b"].map(|text| *Block::hash(HashCode::Sha2_256, text).multihash());
    sender.send(|push| names.into_iter().for_each(|name| push(ExchangeEffect::Delete { name })));
    assert_eq!(receiver.take().now_or_never().unwrap().unwrap().deletes, names);
}
