//! Test blocks, and wrappers around a store's methods that turn failures into descriptive messages.

use core::error::Error;
use core::iter;

use blockraft_blocks::{CidStore, StoreResult};
use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use cid::Cid;

use crate::suite::factory::StoreFactory;

/// The result of a check. The error describes the observed behaviour.
pub(super) type CheckResult<T = ()> = Result<T, String>;

pub(super) type Block = (Cid, Bytes);

/// A store under test.
pub(super) struct StoreUnderTest<S>(pub(super) S);

impl<S: CidStore> StoreUnderTest<S> {
    pub(super) async fn create(factory: &mut impl StoreFactory<Store = S>) -> CheckResult<Self> {
        called("create", factory.create().await).map(Self)
    }

    pub(super) fn accepts(&self, (cid, bytes): &Block) -> bool {
        self.0.check_block(cid, bytes).is_ok()
    }

    pub(super) async fn put(&self, blocks: &[Block]) -> CheckResult {
        called("put_many", self.0.put_many(blocks).await)
    }

    pub(super) async fn delete(&self, blocks: &[Block]) -> CheckResult {
        let cids: Vec<Cid> = blocks.iter().map(|(cid, _)| *cid).collect();
        called("delete_many", self.0.delete_many(&cids).await)
    }

    pub(super) async fn flush(&self) -> CheckResult {
        called("flush", self.0.flush().await)
    }

    pub(super) async fn has(&self, cid: &Cid) -> CheckResult<bool> {
        self.0.has(cid).await.map_err(|error| format!("`has` failed for {cid}: {}", describe(&*error)))
    }

    pub(super) async fn expect(&self, expected: BlockPresence, blocks: &[Block]) -> CheckResult {
        let (is_present, state) = match expected {
            BlockPresence::Present => (true, "present"),
            BlockPresence::Absent => (false, "absent"),
        };
        for (cid, bytes) in blocks {
            if self.has(cid).await? != is_present {
                return Err(format!("{cid} should be {state}, but `has` returned {}", !is_present));
            }
            let read =
                self.0.get(cid).await.map_err(|error| format!("`get` failed for {cid}: {}", describe(&*error)))?;
            if read.as_ref() != is_present.then_some(bytes) {
                let read = read.map_or_else(|| "`None`".to_owned(), |read| format!("{} unexpected bytes", read.len()));
                return Err(format!("{cid} should be {state}, but `get` returned {read}"));
            }
        }
        Ok(())
    }

    pub(super) async fn expect_label(&self, expected: Option<&str>) -> CheckResult {
        let label = called("owner", self.0.owner().await)?;
        if label.as_deref() != expected {
            return Err(format!("the label should be {expected:?}, but `owner` returned {label:?}"));
        }
        Ok(())
    }

    /// Puts `blocks`, which must be absent, and deletes them again, checking their presence after each step.
    pub(super) async fn cycle(&self, blocks: &[Block]) -> CheckResult {
        self.expect(BlockPresence::Absent, blocks).await?;
        self.put(blocks).await?;
        self.expect(BlockPresence::Present, blocks).await?;
        self.delete(blocks).await?;
        self.expect(BlockPresence::Absent, blocks).await
    }
}

#[derive(Clone, Copy)]
pub(super) enum BlockPresence {
    Present,
    Absent,
}

pub(super) fn called<T>(method: &str, result: StoreResult<T>) -> CheckResult<T> {
    result.map_err(|error| format!("`{method}` failed: {}", describe(&*error)))
}

pub(super) fn describe(error: &(dyn Error + 'static)) -> String {
    chain(error).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// The error and its sources.
pub(super) fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| error.source())
}

/// A small raw block, which is different for each seed.
pub(super) fn small(seed: u64) -> Block {
    raw(HashCode::Sha2_256, noise(seed, 100))
}

pub(super) fn raw(hash: HashCode, bytes: Bytes) -> Block {
    (raw_cid(hash.code(), Multihash::of(hash, &bytes).digest()), bytes)
}

/// Makes an inline block, whose CID contains the bytes themselves (at most 64).
pub(super) fn identity(bytes: &[u8]) -> Block {
    (raw_cid(0, bytes), Bytes::copy_from_slice(bytes))
}

fn raw_cid(code: u64, digest: &[u8]) -> Cid {
    Cid::new_v1(RAW, cid::multihash::Multihash::wrap(code, digest).expect("the suite's digests have at most 64 bytes"))
}

/// Bytes that a store can't compress.
pub(super) fn noise(seed: u64, length: usize) -> Bytes {
    let mut state = (seed * 2 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(length);
    bytes.into()
}

pub(super) const RAW: u64 = 0x55;
