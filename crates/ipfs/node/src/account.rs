//! The quota of an owner or a token: bytes are charged before they are stored.

use core::time::Duration;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_blocks::{Block, Cid, Multihash};
use blockraft_catalog::{
    CatalogReader, DagOutcome, Names, Outcome, Owner, OwnerChange, ReferenceChange, RequestCommand, Uploads,
    ValueAtLogPosition,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{ImportId, LogIndex, SessionId};
use tokio::sync::{Mutex, RwLock};
use tokio::time::sleep;

use crate::charge_error::QuotaChargeError;
use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::node::gc::{SHARED_GARBAGE_BYTES, UnchargedBytesLevel};
use crate::pins::references::ReferenceError;
use crate::read::read_error::ReadError;
use crate::read_response::Written;
use crate::runtime;
use crate::token::{Token, TokenName};

/// The quota account that one API call charges. Bytes that were charged and not used are refunded when the account is
/// dropped.
#[derive(Debug)]
pub struct QuotaAccount(ChargedQuotaAccount);

#[derive(Debug)]
enum ChargedQuotaAccount {
    Owner(OwnerAccount),
    Token(Box<TokenAccount>),
}

/// An owner's account. Each block stays charged in the catalog until it is pinned or deleted, or its upload fails.
#[derive(Debug)]
struct OwnerAccount {
    node: Node,
    owner: Owner,
    /// The id under which blocks have been charged since the last acknowledgement. `None` while there can be no such
    /// charges yet.
    upload: parking_lot::Mutex<Option<u64>>,
    /// The blocks that were charged since the last acknowledgement. Beyond [`NAMES_MAX`], the list is incomplete, and
    /// the catalog is scanned.
    names: parking_lot::Mutex<BTreeSet<Multihash>>,
    /// Whether the account has been refunded or settled, and accepts no more puts. Each put holds a read lock, so that
    /// a refund comes after all puts.
    has_failed: RwLock<bool>,
    has_collected: AtomicBool,
}

/// How the charges of an upload are settled.
#[derive(Clone, Copy, Debug)]
pub(crate) enum QuotaChargeOutcome {
    Acknowledge,
    Discard,
}

/// Refunds the uploads of a request whose future is dropped.
struct QuotaRefundGuard(Option<Arc<QuotaAccount>>);

#[derive(Debug)]
struct TokenAccount {
    ledger: TokenUsageCounter,
    quota: u64,
    balance: Mutex<AccountBalance>,
}

/// The bytes that one API call has charged to a token.
#[derive(Clone, Copy, Debug, Default)]
struct AccountBalance {
    /// The bytes that the call has charged to the token in advance, and not yet used for blocks.
    left: u64,
    used: u64,
}

/// The replicated number of bytes that a token has stored.
#[derive(Clone, Debug)]
struct TokenUsageCounter {
    node: Node,
    name: TokenName,
    token: Token,
}

impl QuotaAccount {
    /// Creates the account for a call made with `token`; `None` if the token has neither an owner nor a quota.
    #[must_use]
    pub fn of(node: &Node, name: &TokenName, token: &Token) -> Option<Arc<Self>> {
        if let Some(owner) = token.owner() {
            return Some(Self::of_owner(node, owner.clone()));
        }
        let ledger = TokenUsageCounter { node: node.clone(), name: name.clone(), token: token.clone() };
        let account = TokenAccount { ledger, quota: token.quota?, balance: Mutex::default() };
        Some(Arc::new(Self(ChargedQuotaAccount::Token(Box::new(account)))))
    }

    /// The account of an owner.
    #[must_use]
    pub fn of_owner(node: &Node, owner: Owner) -> Arc<Self> {
        Arc::new(Self(ChargedQuotaAccount::Owner(OwnerAccount {
            node: node.clone(),
            owner,
            upload: parking_lot::Mutex::default(),
            names: parking_lot::Mutex::default(),
            has_failed: RwLock::default(),
            has_collected: AtomicBool::default(),
        })))
    }

    /// Runs a request that stores blocks through `account`. If the request fails or its future is dropped, an owner's
    /// account refunds the blocks that weren't [acknowledged](Self::acknowledge), and accepts no more puts.
    ///
    /// # Errors
    /// The error of the request, after the refund.
    pub async fn refund_on_failure<T, E>(
        account: Option<Arc<Self>>,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut guard = QuotaRefundGuard(account);
        let result = request.await;
        if let Some(account) = guard.0.take().filter(|_| result.is_err()) {
            let _node_is_stopping = runtime::spawn(account.refund()).await;
        }
        result
    }

    /// Keeps the charges for the blocks stored so far, even if the request fails later. Call it before telling the client
    /// that they are stored.
    pub fn acknowledge(&self) {
        if let ChargedQuotaAccount::Owner(account) = &self.0 {
            *account.upload.lock() = None;
            account.names.lock().clear();
        }
    }

    /// The owner whose quota is charged; `None` if a token's own quota is charged.
    pub(crate) const fn owner(&self) -> Option<&Owner> {
        match &self.0 {
            ChargedQuotaAccount::Owner(account) => Some(&account.owner),
            ChargedQuotaAccount::Token(_) => None,
        }
    }

    /// Ties an owner's charges to an import, before the first put. The leader discards charges that outlast the import.
    pub(crate) fn tie_to(&self, import: ImportId) {
        if let ChargedQuotaAccount::Owner(account) = &self.0 {
            *account.upload.lock() = Some(OwnerChange::upload_of(import));
        }
    }

    /// Settles the charges that are [tied](Self::tie_to) to `import`, and accepts no more puts. Returns false if the
    /// import didn't belong exclusively to this upload until the end. In that case the leader may have discarded
    /// charges, or will do so.
    pub(crate) async fn settle(
        &self,
        import: ImportId,
        settlement: QuotaChargeOutcome,
    ) -> Result<bool, QuotaChargeError> {
        let ChargedQuotaAccount::Owner(account) = &self.0 else { return Ok(true) };
        *account.has_failed.write().await = true;
        let upload = OwnerChange::upload_of(import);
        match settlement {
            QuotaChargeOutcome::Acknowledge if !account.imports_of(upload).await?.contains(&import) => Ok(false),
            QuotaChargeOutcome::Acknowledge => {
                account.settle(upload, settlement).await?;
                Ok(account.imports_of(upload).await?.contains(&import))
            }
            // Don't discard the charges if another open import has the same upload id, since they may be that import's.
            // Very rarely, two imports that one log entry opened get the same id.
            QuotaChargeOutcome::Discard if account.imports_of(upload).await?.iter().any(|open| *open != import) => {
                Ok(false)
            }
            QuotaChargeOutcome::Discard => account.settle(upload, settlement).await.map(|()| true),
        }
    }

    /// Refunds the charges that aren't tied to an import.
    pub(crate) async fn refund(self: Arc<Self>) {
        let ChargedQuotaAccount::Owner(account) = &self.0 else { return };
        *account.has_failed.write().await = true;
        let Some(upload) = account.upload.lock().take() else { return };
        if account.settle(upload, QuotaChargeOutcome::Discard).await.is_err() {
            // The request may have failed because there is no quorum, so refund in the background and don't delay the
            // response.
            runtime::spawn(self.keep_discarding(upload));
        }
    }

    async fn keep_discarding(self: Arc<Self>, upload: u64) {
        let ChargedQuotaAccount::Owner(account) = &self.0 else { return };
        for _ in 0..REFUND_ATTEMPTS_MAX {
            let attempt = async {
                sleep(REFUND_PAUSE).await;
                account.settle(upload, QuotaChargeOutcome::Discard).await
            };
            tokio::select! {
                biased;
                () = account.node.shared.writer.closed() => return,
                discarded = attempt => match discarded {
                    Ok(()) => return,
                    Err(error) => tracing::debug!(error = &error as &dyn std::error::Error, "quota_not_given_back"),
                },
            }
        }
    }

    /// Puts blocks like [`Node::put_many_once`], and charges the new ones. Dropping the future doesn't stop the puts.
    ///
    /// # Errors
    /// See [`QuotaChargeError`]. No block was put then.
    pub async fn put_many(
        self: &Arc<Self>,
        blocks: Vec<Block>,
    ) -> Result<Vec<Result<Written, WriteError>>, QuotaChargeError> {
        // Run the puts in a task of their own: the caller may drop the future while they are in flight, but the account
        // still needs their outcome.
        runtime::spawn(Arc::clone(self).put_paid(blocks)).await.map_err(|_| QuotaChargeError::Stopping)?
    }

    /// Like [`put_many`](Self::put_many), but a quota error includes the sizes.
    pub(crate) async fn put_or_explain(
        self: &Arc<Self>,
        blocks: Vec<Block>,
    ) -> Result<Vec<Result<Written, WriteError>>, QuotaChargeError> {
        let wanted: u64 = blocks.iter().map(|block| block.bytes().len() as u64).sum();
        let written = self.put_many(blocks).await;
        if let (Err(QuotaChargeError::OverQuota), ChargedQuotaAccount::Owner(account)) = (&written, &self.0)
            && let Ok(response) = account.node.owner(&account.owner, Consistency::Linearizable).await
            && let Some(record) = response.value
            && let Some(quota) = record.quota
        {
            let used = record.usage.bytes();
            let unpinned = record.usage.uploaded_bytes;
            return Err(QuotaChargeError::QuotaExceeded { quota, used, unpinned, wanted });
        }
        written
    }

    /// Stores and charges the [`IdentityCidPlaceholder`] of each identity CID among `roots`. Call this method before
    /// pinning them: a pin stores the placeholder without charging an account.
    ///
    /// # Errors
    /// See [`QuotaChargeError`]. Don't pin the roots then.
    pub async fn pay_for_roots(self: &Arc<Self>, roots: &[Cid]) -> Result<(), QuotaChargeError> {
        let blocks: Vec<Block> =
            roots.iter().filter_map(IdentityCidPlaceholder::of).map(|stand_in| stand_in.block).collect();
        for blocks in blocks.chunks(PLACEHOLDERS_MAX) {
            for written in self.put_or_explain(blocks.to_vec()).await? {
                written?;
            }
        }
        Ok(())
    }

    async fn put_paid(
        self: Arc<Self>,
        blocks: Vec<Block>,
    ) -> Result<Vec<Result<Written, WriteError>>, QuotaChargeError> {
        match &self.0 {
            ChargedQuotaAccount::Owner(account) => account.put(blocks).await,
            ChargedQuotaAccount::Token(account) => account.put(blocks).await,
        }
    }

    /// Refunds the bytes that were charged in advance but not used, so that other calls can use them.
    pub(crate) async fn give_back_unused(&self) {
        let ChargedQuotaAccount::Token(account) = &self.0 else { return };
        let left = core::mem::take(&mut account.balance.lock().await.left);
        if left > 0 {
            account.ledger.subtract(left).await;
        }
    }
}

impl Drop for QuotaRefundGuard {
    fn drop(&mut self) {
        if let Some(account) = self.0.take().filter(|_| runtime::can_spawn()) {
            runtime::spawn(account.refund());
        }
    }
}

impl OwnerAccount {
    async fn put(&self, blocks: Vec<Block>) -> Result<Vec<Result<Written, WriteError>>, QuotaChargeError> {
        let sized = |block: &Block| (*block.multihash(), block.bytes().len().try_into().unwrap_or(u32::MAX));
        let sizes: Vec<(Multihash, u32)> = blocks.iter().map(sized).collect();
        let shared = &self.node.shared;
        let is_refunded = self.has_failed.read().await;
        if *is_refunded {
            return Err(QuotaChargeError::Stopping);
        }
        let session = self.node.own_session(&shared.upload_session).await?.session();
        let mut through = None;
        let admitted = async {
            self.charge(&sizes, session, &mut through).await?;
            // Limit the owner's garbage only after the charge has succeeded, so that only an upload that fits in the
            // quota can trigger garbage collection.
            self.limit_waste().await
        };
        let written = match admitted.await {
            Ok(()) => Ok(self.node.put_in_own_session(&shared.upload_session, blocks).await),
            Err(error) => Err(error),
        };
        let results = written.as_deref().unwrap_or_default();
        let has_failed = |index: usize| !matches!(results.get(index), Some(Ok(_) | Err(WriteError::Unknown { .. })));
        let failed: Vec<Multihash> =
            sizes.iter().enumerate().filter(|(index, _)| has_failed(*index)).map(|(_, (name, _))| *name).collect();
        if let Some(through) = through {
            for names in Vec::from_iter(Names::lists(&failed)) {
                // Refund the charges for the failed puts. If that fails too, stop: the leader's sweep refunds the
                // remaining charges.
                if self.node.request(None, RequestCommand::Refund { names, through }).await.is_err() {
                    break;
                }
            }
        }
        written
    }

    /// Collects the owner's garbage if there is much of it, and fails if it still exceeds the limit. Below the limit,
    /// it is collected only once per request, since open imports may protect it for a long time.
    async fn limit_waste(&self) -> Result<(), QuotaChargeError> {
        match self.node.waste_level(&self.owner, SHARED_GARBAGE_BYTES).await? {
            UnchargedBytesLevel::Tolerated => return Ok(()),
            UnchargedBytesLevel::High if self.has_collected.swap(true, Ordering::Relaxed) => return Ok(()),
            UnchargedBytesLevel::RequestsOverLimit => return Err(QuotaChargeError::TooMuchGarbage),
            UnchargedBytesLevel::High | UnchargedBytesLevel::GarbageOverLimit => {}
        }
        if let Err(error) = Box::pin(self.node.collect_garbage_of(&self.owner)).await {
            tracing::debug!(error = &error as &dyn std::error::Error, "collection_paused");
        }
        match self.node.waste_level(&self.owner, SHARED_GARBAGE_BYTES).await? {
            UnchargedBytesLevel::Tolerated | UnchargedBytesLevel::High => Ok(()),
            UnchargedBytesLevel::GarbageOverLimit => Err(QuotaChargeError::GarbageDelayed),
            UnchargedBytesLevel::RequestsOverLimit => Err(QuotaChargeError::TooMuchGarbage),
        }
    }

    /// Acknowledges or discards the charges of `upload`. The blocks of a large upload are looked up in the catalog, so
    /// the node needn't keep their multihashes in memory.
    async fn settle(&self, upload: u64, settlement: QuotaChargeOutcome) -> Result<(), QuotaChargeError> {
        let known = Vec::from_iter(self.names.lock().iter().copied());
        let reader = &self.node.shared.reader;
        let mut after = None;
        loop {
            let consistency = if after.is_none() { Consistency::Linearizable } else { Consistency::Local };
            let owner = self.owner.clone();
            let known = (known.len() <= NAMES_MAX).then(|| known.clone());
            let page = reader.look_up(consistency, move |rows| {
                let (names, next) = match known {
                    Some(names) => (names, None),
                    None => rows.blocks_of_upload(&owner, upload, after).map(|it| (it.value.items, it.value.next))?,
                };
                let ValueAtLogPosition { position, value } = rows.charges_of_upload(&owner, upload, &names)?;
                Ok(ValueAtLogPosition { position, value: (value, next) })
            });
            let (sizes, next) = page.await?.value;
            let names = Vec::from_iter(sizes.iter().map(|(name, _)| *name));
            let changes = match settlement {
                QuotaChargeOutcome::Acknowledge => Vec::from_iter(Uploads::lists(&sizes).map(OwnerChange::Charge)),
                QuotaChargeOutcome::Discard => {
                    Vec::from_iter(Names::lists(&names).map(|names| OwnerChange::Discard { upload, names }))
                }
            };
            for change in changes {
                self.change(change).await?;
            }
            after = next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Returns the open imports whose quota charges are recorded under the upload id `upload`.
    async fn imports_of(&self, upload: u64) -> Result<Vec<ImportId>, ReadError> {
        let open = self.node.shared.reader.look_up(Consistency::Linearizable, CatalogReader::imports).await?.value;
        Ok(open.iter().map(|(import, _)| import).filter(|import| OwnerChange::upload_of(*import) == upload).collect())
    }

    async fn change(&self, change: OwnerChange) -> Result<LogIndex, QuotaChargeError> {
        let (outcome, position) = self.node.request(None, RequestCommand::Owner(self.owner.clone(), change)).await?;
        match outcome {
            DagOutcome::Done => {}
            DagOutcome::OverQuota => return Err(QuotaChargeError::OverQuota),
            DagOutcome::OwnerAbsent => return Err(QuotaChargeError::OwnerAbsent),
            _ => return Err(foreign_outcome().into()),
        }
        Ok(position.index)
    }

    /// Charges the blocks to the owner, in batches. Sets `through` to the log index of the last successful charge, even
    /// if a later one fails.
    async fn charge(
        &self,
        sizes: &[(Multihash, u32)],
        session: SessionId,
        through: &mut Option<LogIndex>,
    ) -> Result<(), QuotaChargeError> {
        for blocks in Vec::from_iter(Uploads::lists(sizes)) {
            let upload = *self.upload.lock().get_or_insert_with(|| runtime::random() << 1);
            self.remember(&blocks);
            *through = Some(self.change(OwnerChange::Upload { upload, session, blocks }).await?);
        }
        Ok(())
    }

    fn remember(&self, charged: &Uploads) {
        let mut names = self.names.lock();
        if names.len() <= NAMES_MAX {
            names.extend(charged.as_slice().iter().map(|(name, _)| *name));
        }
    }
}

impl TokenAccount {
    async fn put(&self, blocks: Vec<Block>) -> Result<Vec<Result<Written, WriteError>>, QuotaChargeError> {
        let (names, lengths): (Vec<_>, Vec<_>) =
            blocks.iter().map(|block| (*block.multihash(), block.bytes().len() as u64)).unzip();
        let present = self.ledger.node.has_many(&names, Consistency::default()).await?.value;
        let bytes_of = |counts: Vec<bool>| -> u64 {
            let distinct: BTreeSet<_> = names.iter().zip(&lengths).zip(counts).filter(|(_, counts)| *counts).collect();
            distinct.into_iter().map(|((_, length), _)| length).sum()
        };
        let paid = bytes_of(present.iter().map(|is_present| !is_present).collect());
        self.charge(paid).await?;
        let written = self.ledger.node.put_many_once(blocks).await;
        let stored = written.iter().zip(&present).map(|(written, was_present)| match written {
            Ok(written) => written.outcome == Outcome::Created,
            Err(error) => !was_present && matches!(error, WriteError::Unknown { .. }),
        });
        let owed = bytes_of(stored.collect());
        self.balance.lock().await.left += paid.saturating_sub(owed);
        // More was stored than was charged: a block that was present at the lookup has been deleted since, and this put
        // stored it again. Charge the difference, even if that exceeds the quota.
        if paid < owed
            && let Err(error) = self.ledger.add(owed - paid, owed - paid, u64::MAX).await
        {
            tracing::debug!(error = &error as &dyn std::error::Error, "quota_not_charged");
        }
        Ok(written)
    }

    /// Takes bytes from the quota. Each charge is a replicated write, so a long upload charges in advance.
    async fn charge(&self, bytes: u64) -> Result<(), QuotaChargeError> {
        let mut balance = self.balance.lock().await;
        if balance.left < bytes {
            let wanted = bytes - balance.left;
            let ahead = balance.used.min(AHEAD_BYTES_MAX);
            balance.left += self.ledger.add(wanted, wanted.max(ahead), self.quota).await?;
        }
        balance.left -= bytes;
        balance.used += bytes;
        Ok(())
    }
}

impl Drop for TokenAccount {
    fn drop(&mut self) {
        let ledger = self.ledger.clone();
        let left = self.balance.get_mut().left;
        if runtime::can_spawn() && left > 0 {
            // Refund the unused bytes in the background: `drop` can't wait, and a call may end with a disconnect.
            runtime::spawn(async move { ledger.subtract(left).await });
        }
    }
}

impl TokenUsageCounter {
    /// Adds at least `least` bytes to the usage, and up to `most` if the quota allows. Returns the number of bytes
    /// added.
    async fn add(&self, least: u64, most: u64, quota: u64) -> Result<u64, QuotaChargeError> {
        let mut added = 0;
        self.change(|used| {
            let free_bytes = quota.saturating_sub(used);
            added = most.min(free_bytes);
            if free_bytes < least {
                Err(QuotaChargeError::UsedUp { quota, used, wanted: least })
            } else {
                Ok(used + added)
            }
        })
        .await?;
        Ok(added)
    }

    async fn subtract(&self, bytes: u64) {
        if let Err(error) = self.change(|used| Ok(used.saturating_sub(bytes))).await {
            tracing::debug!(error = &error as &dyn std::error::Error, "quota_not_given_back");
        }
    }

    async fn change(
        &self,
        mut after: impl FnMut(u64) -> Result<u64, QuotaChargeError>,
    ) -> Result<(), QuotaChargeError> {
        let node = &self.node;
        let name = self.name.usage_label();
        // A lock serializes this node's updates of the token's usage. The compare-and-swap below detects concurrent
        // updates through other nodes.
        let index = BuildHasherDefault::<DefaultHasher>::default().hash_one(&self.name) as usize;
        let charge_locks = &node.shared.charging;
        let _charge_lock = match charge_locks.get(index % charge_locks.len()) {
            Some(charge_lock) => Some(charge_lock.lock().await),
            None => None,
        };
        for attempt in 0..ATTEMPTS_MAX {
            // Try a cheap local read first. If the local replica lags, the compare-and-swap fails, and the retry reads
            // linearizably.
            let consistency = if attempt == 0 { Consistency::Local } else { Consistency::Linearizable };
            let token = node.reference(self.name.token_label(), consistency).await?.value;
            // Stop if the token was removed or replaced: a new token with the same name has its own usage.
            if token.is_none_or(|reference| reference.target != self.token.to_target()) {
                if attempt == 0 {
                    continue;
                }
                return Err(QuotaChargeError::Ended);
            }
            let expected = node.reference(name.clone(), consistency).await?.value.map(|reference| reference.target);
            let bytes = match after(self.token.used(expected.as_ref())?) {
                Err(QuotaChargeError::UsedUp { .. }) if attempt == 0 => continue,
                bytes => bytes?,
            };
            let target = Some(self.token.usage(bytes).to_target());
            match node.change_reference(ReferenceChange { name: name.clone(), expected, target }).await {
                Ok(_) => return Ok(()),
                Err(ReferenceError::Write(error)) => return Err(error.into()),
                // Another call changed the usage first, so retry.
                Err(_) => {}
            }
        }
        Err(QuotaChargeError::Contended)
    }
}

/// The maximum number of bytes that a call charges in advance. If the node crashes, they stay charged to the token.
const AHEAD_BYTES_MAX: u64 = 8 << 20;

/// The maximum number of charged blocks whose multihashes an account keeps in memory. The last charge may exceed this
/// limit; the blocks to settle are then found by a catalog scan.
const NAMES_MAX: usize = 1_024;

/// The maximum number of identity placeholders that are charged and put together.
const PLACEHOLDERS_MAX: usize = 256;

/// The maximum number of attempts to update the usage. Each failed attempt means that another call succeeded.
const ATTEMPTS_MAX: usize = 64;

/// The maximum number of retries of a refund. With `REFUND_PAUSE` between them, they last at least an hour.
const REFUND_ATTEMPTS_MAX: usize = 720;
const REFUND_PAUSE: Duration = Duration::from_secs(5);
