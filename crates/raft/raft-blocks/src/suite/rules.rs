//! The conformance checks that call the store sequentially. `run` gives the text of the rule that each one checks.

use core::error::Error;
use core::slice::from_ref;
use std::io;

use blockraft_blocks::CidStore;
use blockraft_blocks::HashCode;
use blockraft_raft::COMMAND_BYTES_MAX;
use bytes::Bytes;
use cid::Cid;

use crate::suite::factory::StoreFactory;
use crate::suite::probe::BlockPresence::{Absent, Present};
use crate::suite::probe::{
    Block, CheckResult, RAW, StoreUnderTest, called, chain, describe, identity, noise, raw, small,
};

pub(super) async fn round_trip(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    store.cycle(&[small(0)]).await?;
    store.cycle(&[small(0)]).await
}

pub(super) async fn batches(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let kept = [small(0)];
    let batch = Vec::from_iter((1..=150).map(small));
    store.put(&kept).await?;
    store.cycle(&batch).await?;
    store.expect(Present, &kept).await
}

pub(super) async fn empty_batches(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let kept = [small(0)];
    store.flush().await?;
    store.put(&kept).await?;
    store.cycle(&[]).await?;
    store.expect(Present, &kept).await
}

pub(super) async fn present_puts(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let blocks = [0, 1, 2].map(small);
    store.put(&[small(1)]).await?;
    store.put(&blocks).await?;
    store.expect(Present, &blocks).await?;
    // One delete must remove a block that was put twice: a store must not count references.
    store.delete(&blocks).await?;
    store.expect(Absent, &blocks).await
}

pub(super) async fn absent_deletes(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let blocks = [0, 1, 2].map(small);
    store.delete(&blocks).await?;
    store.put(&[small(1)]).await?;
    store.delete(&blocks).await?;
    store.cycle(&blocks).await
}

pub(super) async fn duplicates(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let blocks = [0, 0, 1, 0, 2].map(small);
    store.cycle(&blocks).await?;
    store.put(&blocks).await?;
    store.delete(&[small(0)]).await?;
    store.expect(Absent, &[small(0)]).await
}

pub(super) async fn empty_blocks(factory: &mut impl StoreFactory) -> CheckResult {
    StoreUnderTest::create(factory).await?.cycle(&[raw(HashCode::Sha2_256, Bytes::new())]).await
}

pub(super) async fn large_blocks(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let bytes = noise(0, COMMAND_BYTES_MAX);
    let block = |length| raw(HashCode::Sha2_256, bytes.slice(..length));
    // Binary search for the largest block size that the store accepts, trying the maximum size first.
    let mut accepted = 0;
    let mut refused = COMMAND_BYTES_MAX + 1;
    let mut length = COMMAND_BYTES_MAX;
    while length > accepted {
        if store.accepts(&block(length)) {
            accepted = length;
        } else {
            refused = length;
        }
        length = accepted.midpoint(refused);
    }
    store.cycle(&[block(accepted)]).await
}

pub(super) async fn cid_kinds(factory: &mut impl StoreFactory) -> CheckResult {
    let hashes = [HashCode::Sha2_512, HashCode::Sha3_256, HashCode::Blake3, HashCode::Blake2b256];
    let mut blocks = Vec::from(hashes.map(|hash| raw(hash, noise(1, 100))));
    blocks.extend([0, 1, 64].map(|length| identity(&noise(2, length))));
    blocks.extend(version_0(&small(0)));
    let store = StoreUnderTest::create(factory).await?;
    blocks.retain(|block| store.accepts(block));
    store.cycle(&blocks).await
}

pub(super) async fn any_codec(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let block = small(0);
    store.put(from_ref(&block)).await?;
    for codec in UNUSED_CODECS {
        store.has(&with_codec(codec, &block).0).await?;
    }
    Ok(())
}

pub(super) async fn keys(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    let block = small(0);
    store.put(from_ref(&block)).await?;
    let by_multihash = store.has(&with_codec(PRIVATE_CODEC, &block).0).await?;
    store.delete(from_ref(&block)).await?;
    // Set the expectations for two CIDs with the same multihash. In a store keyed by multihash, putting one makes the
    // other present, and deleting one removes the other. In a store keyed by CID, they are independent.
    let (key, after_put, after_delete) =
        if by_multihash { ("multihash", Present, Absent) } else { ("CID", Absent, Present) };
    let check_aliases = async |block: &Block| {
        let mut all = Vec::from([RAW, DAG_PB, DAG_CBOR].map(|codec| with_codec(codec, block)));
        all.extend(version_0(block));
        for one in &all {
            let others = Vec::from_iter(all.iter().filter(|other| other.0 != one.0).cloned());
            let one = from_ref(one);
            store.put(one).await?;
            store.expect(after_put, &others).await?;
            for (cid, _) in UNUSED_CODECS.map(|codec| with_codec(codec, block)) {
                if store.has(&cid).await? != by_multihash {
                    return Err(format!("it returned {} for {cid}", !by_multihash));
                }
            }
            store.delete(&others).await?;
            store.expect(after_delete, one).await?;
            store.put(&all).await?;
            store.delete(one).await?;
            store.expect(Absent, one).await?;
            store.expect(after_delete, &others).await?;
            store.delete(&others).await?;
        }
        Ok(())
    };
    for block in [&block, &raw(HashCode::Sha2_512, noise(1, 100)), &identity(b"inline")] {
        check_aliases(block).await.map_err(|found| format!("`has` showed a store keyed by {key}, yet {found}"))?;
    }
    // Check that the store distinguishes multihashes that differ only in their hash function, or only in their last
    // byte.
    let ending_in = |last| identity(&[[7; 63].as_slice(), &[last]].concat());
    for (kept, other) in [(identity(block.0.hash().digest()), block), (ending_in(0), ending_in(1))] {
        store.put(from_ref(&kept)).await?;
        store.cycle(&[other]).await?;
        store.expect(Present, &[kept]).await?;
    }
    Ok(())
}

pub(super) async fn damage(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    for (block, length) in [(small(0), 0), (small(1), 100), (small(2), 200)] {
        // Simulate damage by putting wrong bytes. Ignore an error, since a store that verifies hashes may refuse them.
        let _refusal = store.put(&[(block.0, noise(3, length))]).await;
        store.flush().await?;
        let _may_be_cached = store.0.get(&block.0).await;
        let block = [block];
        store.delete(&block).await?;
        store.put(&block).await?;
        store.expect(Present, &block).await?;
    }
    Ok(())
}

pub(super) async fn durability(factory: &mut impl StoreFactory) -> CheckResult {
    let mut store = StoreUnderTest::create(factory).await?;
    let kept = [small(0), raw(HashCode::Sha2_256, Bytes::new())];
    let deleted = [small(1)];
    store.put(&kept).await?;
    // The second iteration deletes instead of putting, to check that a flush also makes a delete durable.
    for (expected, unflushed) in [(Present, small(2)), (Absent, small(3)), (Present, small(4))] {
        match expected {
            Present => store.put(&deleted).await?,
            Absent => store.delete(&deleted).await?,
        }
        store.flush().await?;
        // This put isn't flushed, so reopening the store may lose or tear it. That must not harm the flushed blocks.
        store.put(&[unflushed]).await?;
        let Some(reopened) = called("reopen", factory.reopen(store.0).await)? else { return Ok(()) };
        store = StoreUnderTest(reopened);
        store.expect(Present, &kept).await?;
        store.expect(expected, &deleted).await?;
    }
    Ok(())
}

pub(super) async fn labels(factory: &mut impl StoreFactory) -> CheckResult {
    let mut store = StoreUnderTest::create(factory).await?;
    let kept = [small(0)];
    store.expect_label(None).await?;
    store.put(&kept).await?;
    store.flush().await?;
    called("set_owner", store.0.set_owner("a first label").await)?;
    let keeps_labels = called("owner", store.0.owner().await)?.is_some();
    for label in ["a longer label replaces the first one", "a short one"] {
        called("set_owner", store.0.set_owner(label).await)?;
        store.expect_label(keeps_labels.then_some(label)).await?;
    }
    store.expect(Present, &kept).await?;
    let label = called("owner", store.0.owner().await)?;
    let Some(reopened) = called("reopen", factory.reopen(store.0).await)? else { return Ok(()) };
    store = StoreUnderTest(reopened);
    store.expect_label(label.as_deref()).await?;
    store.expect(Present, &kept).await
}

pub(super) async fn any_block(factory: &mut impl StoreFactory) -> CheckResult {
    let store = StoreUnderTest::create(factory).await?;
    if store.0.has_any().await == Some(true) {
        return Err("a new store claims to have a block".to_owned());
    }
    store.put(&[small(0)]).await?;
    if store.0.has_any().await == Some(false) {
        return Err("a store with a block claims to have none".to_owned());
    }
    Ok(())
}

pub(super) async fn full_error(factory: &mut impl StoreFactory) -> CheckResult {
    let Some(FilledStore { error, .. }) = fill(factory).await? else { return Ok(()) };
    let mut kinds = chain(&*error).filter_map(|error| error.downcast_ref::<io::Error>()).map(io::Error::kind);
    if kinds.any(|kind| matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)) {
        return Ok(());
    }
    Err(format!("neither the error of `put_many` nor a source is such an `io::Error`: {}", describe(&*error)))
}

pub(super) async fn full_recovery(factory: &mut impl StoreFactory) -> CheckResult {
    let Some(FilledStore { store, stored, refused, .. }) = fill(factory).await? else { return Ok(()) };
    store.expect(Present, &stored).await?;
    store.flush().await?;
    store.delete(&stored).await?;
    store.expect(Absent, &stored).await?;
    // Delete the refused block before retrying it, since the failed put may have left a partial copy.
    store.delete(&refused).await?;
    store.put(&refused).await?;
    store.flush().await?;
    store.expect(Present, &refused).await
}

struct FilledStore<S> {
    store: StoreUnderTest<S>,
    stored: Vec<Block>,
    refused: [Block; 1],
    error: Box<dyn Error + Send + Sync>,
}

async fn fill<F: StoreFactory>(factory: &mut F) -> CheckResult<Option<FilledStore<F::Store>>> {
    let Some(store) = called("create_small", factory.create_small().await)? else { return Ok(None) };
    let mut stored = Vec::new();
    for seed in 0..1024 {
        let block = [raw(HashCode::Sha2_256, noise(seed, 64 << 10))];
        match store.put_many(&block).await {
            Ok(()) => stored.extend(block),
            Err(error) if stored.is_empty() => return called("put_many", Err(error)),
            Err(error) => return Ok(Some(FilledStore { store: StoreUnderTest(store), stored, refused: block, error })),
        }
    }
    Err("the store of `create_small` accepted 64 MiB".to_owned())
}

fn with_codec(codec: u64, (cid, bytes): &Block) -> Block {
    (Cid::new_v1(codec, *cid.hash()), bytes.clone())
}

/// Returns the block under its CIDv0, or `None` if its hash isn't SHA2-256.
fn version_0((cid, bytes): &Block) -> Option<Block> {
    Some((Cid::new_v0(*cid.hash()).ok()?, bytes.clone()))
}

const DAG_PB: u64 = 0x70;
const DAG_CBOR: u64 = 0x71;

/// A codec from the multicodec table's range for private use.
const PRIVATE_CODEC: u64 = 0x30_0000;

/// Codecs under which no test block is stored. The last two collide with [`RAW`] in a store that truncates codecs.
const UNUSED_CODECS: [u64; 4] = [0, PRIVATE_CODEC, PRIVATE_CODEC + RAW, (1 << 62) + RAW];
