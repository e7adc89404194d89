//! The cluster's MFS (Mutable File System): one reference names the root, and a compare-and-swap moves that reference.
//!
//! The reference is `blockraft/files`. MFS is an ordinary DAG, so snapshots, backups and the gateway need no special
//! handling.
//!
//! # Small changes
//!
//! 1. Changes queue up on the node. One task waits for the node's commit permit, and reads the root with a read index.
//! 2. The task applies the changes in order to a draft in memory. A rejected change leaves the draft untouched.
//! 3. The node puts the blocks of the final root, followed by a `CommitFolders` command. Only the final root is stored,
//!    because each stored version of a directory rewrites one catalog record per link.
//! 4. That command records the links, pins the new root, moves the reference and releases the old pin.
//! 5. The node responds to all callers. Rejections wait too, because they may depend on an earlier change in the group.
//!
//! A change under a quota is committed separately, so that it is charged for exactly its blocks. Small changes need no
//! import: if GC removes a new block first, the root doesn't move, and the change falls back to the steps below. So does a
//! change that exceeds its budget, or needs a block without a local copy.
//!
//! # Large changes
//!
//! 1. The node opens an import, which protects the blocks of every root that the change sees.
//! 2. It does the slow work without a lock: it uploads a write into a new version of the file, and pins large content.
//! 3. The change waits for the commit permit, reads the root, and rewrites the directories between the file and the
//!    root.
//! 4. The node pins the new root, and moves the reference. The change takes effect at this point.
//! 5. If the swap fails, the change returns to step 3. If the file itself has changed, the written bytes are copied into
//!    the newer file.
//!
//! A read gets the root with a read index. If a concurrent change and GC remove its blocks, it restarts inside an import.
//!
//! # Protection from GC
//!
//! The reference can move only to a root that has a complete, hidden pin, and that pin can't be released while the
//! reference points to it. GC spares an incomplete MFS pin only beyond 1,000 blocks, since steady writes would
//! otherwise block GC entirely. As a result, copying unpinned content into MFS can lose a race with GC and fail.

pub(crate) mod commit_queue;
pub(crate) mod group;
pub(crate) mod inbox;
pub(crate) mod root;
pub(crate) mod stage;
