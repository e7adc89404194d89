//! Opens an import, writes blocks, then pins them. This order protects new and already present blocks from garbage
//! collection.

use async_trait::async_trait;
use blockraft_blocks::Cid;
use futures::{Stream, StreamExt, TryStreamExt, stream};

/// The cluster operations needed to write and pin content: opening and ending imports, and pinning roots. Implemented
/// by the pin sets of a node and of a client.
#[async_trait]
pub trait PinningBackend: Send + Sync {
    /// An open import. Dropping the value ends the import in the background.
    type Import: Send + Sync;
    /// The options for creating a pin.
    type Options: Send + Sync;
    /// Why an import wasn't opened, or a root wasn't pinned.
    type Error: Send;

    /// Opens an import. Blocks that are stored or found to be present from now on are protected from garbage collection
    /// until the import ends.
    ///
    /// # Errors
    ///
    /// The cluster can't be reached, or has too many imports.
    async fn open_import(&self) -> Result<Self::Import, Self::Error>;

    /// Pins a root, and waits until the pin is complete.
    ///
    /// # Errors
    ///
    /// The cluster can't be reached, or lacks blocks.
    async fn pin_root(&self, root: &Cid, options: &Self::Options) -> Result<(), Self::Error>;

    /// Ends an import, waiting a few seconds at most. If that fails, the import expires on its own.
    async fn end_import(&self, import: Self::Import);
}

/// Runs `write` inside an import, and pins the roots that `write` returns.
///
/// The import is always ended, even if the future is dropped.
///
/// # Errors
///
/// The error of `write`, or the first error of the `PinningBackend`. Pins created before the error remain.
pub async fn keep<K, T, E>(
    pin_target: K,
    options: &K::Options,
    write: impl Future<Output = Result<(T, Vec<Cid>), E>>,
) -> Result<T, E>
where
    K: PinningBackend,
    E: From<K::Error>,
{
    let pinning = PinningImport::begin(pin_target).await?;
    let kept = async {
        let (written, roots) = write.await?;
        pinning.pin(roots, options).try_collect::<()>().await?;
        Ok(written)
    };
    let kept = kept.await;
    pinning.end().await;
    kept
}

/// The steps of [`keep()`], for callers that report each pin. Dropping the value ends the import in the background.
#[derive(Debug)]
pub struct PinningImport<K: PinningBackend> {
    pin_target: K,
    import: K::Import,
}

impl<K: PinningBackend> PinningImport<K> {
    /// Opens the import. Call this function before the first put, and before asking which blocks are present.
    ///
    /// # Errors
    ///
    /// As [`PinningBackend::open_import`].
    pub async fn begin(pin_target: K) -> Result<Self, K::Error> {
        Ok(Self { import: pin_target.open_import().await?, pin_target })
    }

    /// The open import.
    pub const fn import(&self) -> &K::Import {
        &self.import
    }

    /// Pins several roots at a time. The results come in the order of the roots.
    pub fn pin<'a>(
        &'a self,
        roots: Vec<Cid>,
        options: &'a K::Options,
    ) -> impl Stream<Item = Result<(), K::Error>> + Send + Unpin + 'a {
        let pin = move |root: Cid| async move { self.pin_target.pin_root(&root, options).await };
        stream::iter(roots).map(pin).buffered(PINS_AT_ONCE)
    }

    /// Ends the import. From here on, only pins protect the blocks.
    pub async fn end(self) {
        self.pin_target.end_import(self.import).await;
    }
}

const PINS_AT_ONCE: usize = 16;
