//! Named blobs of any size on a replicated block store.
