//! An owner that sends one request at a time, and knows what it has to pay for.

use core::cell::{Cell, RefCell};
use core::time::Duration;
use std::io;
use std::rc::Rc;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::internal::{Upload, UploadKind};
use blockraft_node::{Consistency, Node, Owner, PinError, PinOptions, QuotaAccount, QuotaChargeError, UnpinOptions};
use tokio::time::sleep;

use crate::coverage::CoveragePoint;
use crate::invariant::Invariant;
use crate::scenario::record::Record;

/// All its blocks are new raw blocks of one length.
#[derive(Debug)]
pub(super) struct Tenant {
    pub(super) owner: Owner,
    /// The blocks of acknowledged uploads, until they are unpinned.
    pub(super) acknowledged: RefCell<Vec<Block>>,
    /// Whether an upload has stored blocks, and waits for its client.
    pub(super) is_amid_upload: Cell<bool>,
    /// The number of blocks whose acknowledgement or removal has an unknown outcome.
    unknown: Cell<usize>,
    block_bytes: usize,
    record: Rc<RefCell<Record>>,
}

/// The plan of one upload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) kind: UploadKind,
    pub(super) blocks: usize,
    pub(super) ending: Ending,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    Finished,
    /// The request fails after its puts.
    Failed,
    /// The client disconnects after the puts.
    Dropped,
}

impl Tenant {
    pub(super) fn new(name: &str, record: &Rc<RefCell<Record>>) -> Rc<Self> {
        // The longer blocks don't fit in a log entry.
        let block_bytes = if record.borrow_mut().rng.permille(500) { 400 } else { 4_800 };
        Rc::new(Self {
            owner: Owner::new(name).expect("the name is valid"),
            acknowledged: RefCell::default(),
            is_amid_upload: Cell::new(false),
            unknown: Cell::new(0),
            block_bytes,
            record: Rc::clone(record),
        })
    }

    pub(super) const fn quota(&self) -> u64 {
        self.bytes(QUOTA_BLOCKS)
    }

    /// The usages that the responses allow, once all refunds are done.
    pub(super) fn usage(&self) -> core::ops::RangeInclusive<u64> {
        let acknowledged = self.acknowledged.borrow().len();
        self.bytes(acknowledged)..=self.bytes(acknowledged + self.unknown.get())
    }

    /// Sends a random request. Returns `None` if it ends early.
    pub(super) async fn act(self: Rc<Self>, node: Node) -> Option<()> {
        let (releases, plan, pause) = self.draw()?;
        if releases { self.release(&node).await } else { self.upload(node, plan, async { sleep(pause).await }).await }
    }

    fn draw(&self) -> Option<(bool, Plan, Duration)> {
        let mut record = self.record.borrow_mut();
        let plan = Plan {
            kind: record.rng.pick(&[UploadKind::Pinned, UploadKind::PartlyPinned, UploadKind::Unpinned])?,
            blocks: record.rng.pick(&[1, 2, 2, 3, 3, QUOTA_BLOCKS + 2])?,
            ending: record.rng.pick(&[Ending::Finished, Ending::Finished, Ending::Failed, Ending::Dropped])?,
        };
        let releases = self.acknowledged.borrow().len() > 1 && record.rng.permille(700);
        Some((releases, plan, record.millis(0, 400)))
    }

    /// Puts the blocks, waits for `pause`, and ends the upload.
    pub(super) async fn upload(self: Rc<Self>, node: Node, plan: Plan, pause: impl Future<Output = ()>) -> Option<()> {
        let blocks = Vec::from_iter((0..plan.blocks).map(|_| self.new_block()));
        let used = node.owner(&self.owner, Consistency::Linearizable).await.ok()?.value?.usage.bytes();
        // The leader may yet complete a pin with an unknown outcome.
        let fits = used + self.bytes(self.unknown.get() + plan.blocks) <= self.quota();
        let garbage = node.owner_garbage_bytes(&self.owner).await.ok()?;

        let account = QuotaAccount::of_owner(&node, self.owner.clone());
        let upload = Upload::new(node.pin_set().of_owner(self.owner.clone()), Some(account), plan.kind);
        let mut result = self.put(&upload, &blocks).await;
        if result.is_ok() {
            self.is_amid_upload.set(plan.blocks > 1);
            pause.await;
            self.is_amid_upload.set(false);
            result = match plan.ending {
                Ending::Dropped => return None,
                Ending::Failed => {
                    Err(BlockAccessError::new("reading the request", io::Error::other("it is malformed")))
                }
                Ending::Finished => {
                    self.unknown.set(self.unknown.get() + plan.blocks);
                    pin(&upload, plan.kind, &blocks).await
                }
            };
        }
        let result = upload.finish(result).await;
        self.record.borrow_mut().say(format_args!("{} uploads {plan:?}: {result:?}", self.owner));
        if let Err(error) = result {
            // A single block is put only at the end, and its refusal is a known outcome.
            if plan.blocks == 1 && plan.kind != UploadKind::PartlyPinned && is_refusal(&error) {
                self.unknown.set(self.unknown.get() - 1);
            }
            if fits && is_refusal(&error) {
                let what = format!("{} has used {used} bytes, and is refused: {}", self.owner, error.source);
                self.record.borrow_mut().violate(Invariant::UploadWithinQuotaIsAccepted, what);
            }
            return None;
        }
        self.unknown.set(self.unknown.get() - plan.blocks);
        self.acknowledged.borrow_mut().extend(blocks);

        let left = node.owner_garbage_bytes(&self.owner).await.ok()?;
        let coverage = &mut self.record.borrow_mut().coverage;
        coverage.extend((left < garbage).then_some(CoveragePoint::OwnerGarbageDeleted));
        coverage.extend((left.min(garbage) > 2 * self.quota()).then_some(CoveragePoint::UploadedDespiteGarbage));
        Some(())
    }

    async fn put(&self, upload: &Upload, blocks: &[Block]) -> Result<(), BlockAccessError> {
        for (index, batch) in blocks.chunks(2).enumerate() {
            upload.put_blocks(batch.to_vec()).await.inspect_err(|error| {
                self.record
                    .borrow_mut()
                    .coverage
                    .extend((index > 0 && is_refusal(error)).then_some(CoveragePoint::RefusedAmidUpload));
            })?;
        }
        Ok(())
    }

    /// Turns the acknowledged blocks into garbage, by pinning and unpinning them.
    async fn release(&self, node: &Node) -> Option<()> {
        let pins = node.pin_set().of_owner(self.owner.clone());
        loop {
            let root = self.acknowledged.borrow().last()?.cid(Codec::RAW);
            let added = pins.add(&root, &PinOptions::default()).await;
            // The member with the only good copy may be down.
            if matches!(added, Err(PinError::Incomplete { .. })) && !node.has_lost_blocks() {
                let what = format!("{root}, which {} has uploaded, can't be pinned", self.owner);
                self.record.borrow_mut().violate(Invariant::NothingLost, what);
            }
            added.ok()?;
            self.acknowledged.borrow_mut().pop();
            self.unknown.set(self.unknown.get() + 1);
            pins.remove(&root, &UnpinOptions::default()).await.ok()?;
            self.unknown.set(self.unknown.get() - 1);
            self.record.borrow_mut().say(format_args!("{} unpins {root}", self.owner));
        }
    }

    fn new_block(&self) -> Block {
        let number = self.record.borrow_mut().rng.draw();
        Block::hash(HashCode::Sha2_256, number.to_le_bytes().repeat(self.block_bytes / 8))
    }

    const fn bytes(&self, blocks: usize) -> u64 {
        (blocks * self.block_bytes) as u64
    }
}

async fn pin(upload: &Upload, kind: UploadKind, blocks: &[Block]) -> Result<(), BlockAccessError> {
    let roots = match kind {
        UploadKind::Pinned => blocks.len(),
        UploadKind::PartlyPinned => 1,
        UploadKind::Unpinned => 0,
    };
    for block in blocks.iter().take(roots) {
        let pinned = upload.pin(vec![block.cid(Codec::RAW)], &PinOptions::default()).await?;
        pinned.map_err(|error| BlockAccessError::new("pinning", error))?;
    }
    Ok(())
}

fn is_refusal(error: &BlockAccessError) -> bool {
    error.source.downcast_ref::<QuotaChargeError>().is_some_and(QuotaChargeError::is_refusal)
}

const QUOTA_BLOCKS: usize = 4;
