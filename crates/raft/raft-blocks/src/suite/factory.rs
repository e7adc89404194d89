//! The trait through which the suite gets its stores.

use blockraft_blocks::{CidStore, StoreResult};

/// Creates the stores that the suite checks. Implement it with `async fn`.
///
/// The suite uses one store at a time, and drops it before it creates the next. It reports an error of any method as a
/// violation of the current rule.
pub trait StoreFactory {
    /// The store under test.
    type Store: CidStore;

    /// Creates an empty store, with a capacity of at least 16 MiB.
    fn create(&mut self) -> impl Future<Output = StoreResult<Self::Store>>;

    /// Closes `store`, which is the latest one, and opens its data again. The default, `None`, skips the durability rule.
    ///
    /// If you can, simulate a power cut by discarding all that wasn't synced. A clean close rarely reveals a missing sync.
    fn reopen(&mut self, store: Self::Store) -> impl Future<Output = StoreResult<Option<Self::Store>>> {
        drop(store);
        async { Ok(None) }
    }

    /// Creates an empty store that is full after 256 KiB to 32 MiB. The default, `None`, skips the rules for full stores.
    fn create_small(&mut self) -> impl Future<Output = StoreResult<Option<Self::Store>>> {
        async { Ok(None) }
    }
}
