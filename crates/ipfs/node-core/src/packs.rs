//! The object formats that blockraft uses for backups and tiered storage.
//!
//! Every later release reads these formats, and must restore `tests/released/backup-1.tar.xz`.
//!
//! | key | content |
//! |---|---|
//! | `manifests/ID` | A [`manifest`]: the cluster, time, log position, totals and chunk digests of one backup or checkpoint. |
//! | `points/ID` | The manifest of a restore point. It lists all its layers, so it depends on no other manifest. |
//! | `catalogs/ID.N` | A [`chunk`] of a catalog dump or increment. Manifests with increments use format 2. |
//! | `catalogs/ID.keys` | The peer and IPNS keys, only in an encrypted target. The manifest has their digest. |
//! | `packs/RANDOM.car` | A [`pack`]. Its CIDs are raw, because block records have no codec. |
//! | `indexes/RANDOM` | The [`index`] of a pack: the pack's length, and each block's multihash, offset and length. |
//! | `locks/PURPOSE-TIME-RANDOM` | A newline. The lock is renewed under a new key every minute. |
//! | `locks/seen-TIME-RANDOM` | A newline. The key records when a lock that is dated in the future was first seen. |
//!
//! Objects with other names are ignored, and never pruned. Packs have random names, so that a delayed delete can't remove
//! a new pack with the same content. Only indexes record where blocks are: pruning can repack without rewriting any
//! backup, and uploading a block again repairs all backups. An index can be rebuilt from its pack.

pub mod chunk;
pub mod forks;
pub mod index;
pub mod layout;
pub mod manifest;
pub mod pack;
