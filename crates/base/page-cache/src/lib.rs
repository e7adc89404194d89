//! Reconciles a file's cached pages with the disk, so that a restart after a failed sync is safe.
//!
//! When Linux fails to write a page, it reports the error once, marks the page as clean, and keeps it cached. A restarted
//! process can then read the page, and its own syncs succeed, although the disk lacks the data. Anything that it builds
//! on that page is lost at the next reboot.
//!
//! If you implement a `LogStore` or a `Database`, call [`reconcile`](fn@reconcile) for each file that your engine appends to or
//! overwrites after a restart. Do so at every start, after locking the file and before the engine reads it. A file that
//! is synced under a temporary name and then renamed doesn't need the call.
//!
//! The storage adapters of blockraft call it themselves.
//!
//! # Example
//!
//! ```
//! use std::fs::File;
//! use std::io::Read;
//!
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path().join("journal");
//! # std::fs::write(&path, "a record")?;
//! let mut journal = File::options().read(true).write(true).open(path)?;
//! journal.try_lock()?;
//! blockraft_page_cache::reconcile(&journal, ..)?;
//! let mut records = String::new();
//! journal.read_to_string(&mut records)?;
//! assert_eq!(records, "a record");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Limits
//!
//! After a failed sync, remount the volume before the restart if any of these applies:
//!
//! - Another process maps the file or is reading it. Linux keeps pages that are in use, and doesn't report that.
//! - The system isn't Linux, or a sandbox forbids `posix_fadvise`. The file is then only synced.
//! - There is another cache below the kernel's, such as the files behind a FUSE daemon.
//!
//! If the kernel has already dropped a failed page, for example under memory pressure, ext4 may fail to read it until the
//! next mount. Recovery then reports a read error.
//!
//! # How blockraft protects each file
//!
//! *Replacement* writes a temporary file, syncs it and renames it. *Reconciliation* compares the cached pages with the
//! disk, writes those that differ again, and drops the file from the page cache.
//!
//! | files | how they are written | what protects a restart |
//! |---|---|---|
//! | file log, redb log | appended; in place | reconciliation of the last segment, or of `log.redb`. Each start writes and syncs the watermark again. |
//! | redb table, such as the block list of `raft-blocks` | in place | reconciliation of the header, which refers only to synced pages |
//! | `LsmTable` | immutable files | A file whose sync failed is never read. |
//! | RocksDB log: watermarks | in place | reconciliation; each start then rewrites slots that differ from the log |
//! | RocksDB's own files, in the log, the catalog, the IPFS node's segment index and `blocks-rocksdb` | appended | Each start copies the manifest and the replayed write-ahead log into new, synced files. A table file is used only after its sync. |
//! | segment store | appended | reconciliation of the part that the index doesn't cover; records beyond the synced end are also written again. Each earlier segment was synced before the next was created. |
//! | a `RaftNode`'s snapshots, and small files such as `identity`, `node.toml`, `witness` and `fenced` | replacement | Each start syncs the directory. |
//! | `Flatfs`: blocks | without a sync, until the next flush | The restart repeats the unflushed puts, and the first read of an older file evicts it from the page cache. |
//! | `Flatfs`: `_OWNER` | replacement | If the new label is lost, the member doesn't recognise the store, and verifies every block. |
//! | IPFS node: the first certificates and keys | once | They are synced before `node.toml` exists. |
//! | IPNS keys; the `FORMAT` file of each log | replacement | The name appears only after the contents are synced. |
//! | `swarm/peers`, `swarm/announced`, `swarm/receipts`, `catalog.damaged` | without a sync | They are derived from other state. |

#[cfg(any(target_os = "linux", target_os = "android"))]
mod cached_file;
mod reconcile;
#[cfg(any(target_os = "linux", target_os = "android"))]
mod rewrite;

pub use reconcile::reconcile;
