//! Computes a digest of the catalog's replicated state, which members compare to detect divergence.

use blockraft_blocks::{HashCode, Multihash};

use crate::audit::scan::{AuditError, AuditScan};
use crate::storage::keys::RecordKind;
use crate::storage::record::encode;
use crate::transfer::snapshot::CatalogExport;

impl CatalogExport<'_> {
    /// Computes a digest that is equal on all intact replicas at this log position. `should_continue` is called before
    /// each record, and cancels the scan by returning false.
    ///
    /// The digest covers the log position, the log's hash chain, the totals and all current records. It leaves out what
    /// depends on a replica's own history: the storage slot, the format of the state record, and a partly received
    /// snapshot. The membership is covered through the hash chain.
    ///
    /// # Errors
    /// See [`AuditError`].
    pub fn digest(&self, should_continue: &dyn Fn() -> bool) -> Result<[u8; 16], AuditError> {
        let scan = AuditScan { view: self.view.as_ref(), keys: self.keys, should_continue };
        let mut pending = encode(&self.manifest().state);
        for kind in RecordKind::ALL {
            scan.all(kind, &mut |key, record| {
                pending.push(kind.name());
                for part in [key, record] {
                    pending.extend_from_slice(&(part.len() as u64).to_le_bytes());
                    pending.extend_from_slice(part);
                }
                if pending.len() >= CHUNK_BYTES {
                    pending = hash(&pending).to_vec();
                }
                Ok(())
            })?;
        }
        Ok(hash(&pending))
    }
}

fn hash(bytes: &[u8]) -> [u8; 16] {
    *Multihash::of(HashCode::Blake3, bytes).as_bytes().last_chunk().expect("BLAKE3 gives 32 bytes")
}

/// The number of buffered bytes at which the digest's input is hashed. It affects the digest, so it must never change:
/// members of different releases compare their digests.
const CHUNK_BYTES: usize = 64 << 10;
