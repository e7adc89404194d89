//! Rebuilds a damaged catalog from the log, or from the other members.
//!
//! A node reads its entire catalog after each start and once per scrub period. Checksum mismatches, missing files and
//! persistent read errors on a working disk count as damage. Missing permissions, too many open files, a newer table
//! version and an empty `catalog` directory, which suggests an unmounted disk, don't. A running node waits for the
//! rebuild permit and stops, and `blockraft serve` restarts it in the same process, up to three times.
//!
//! | situation at startup | what the node does |
//! |---|---|
//! | The log still has its first entry. | Rebuilds the catalog from the log. |
//! | The other voters are a quorum, and the catalog opens. | Runs with the old catalog until it gets the permit. |
//! | The other voters are a quorum, and the node can't run or has the permit. | Discards its log, keeps its blocks, and copies the leader's catalog without voting. |
//! | None of these. | Serves what it can read, or refuses to start if the catalog doesn't open. |
//!
//! Deleting `catalog.damaged` of a stopped node cancels a requested rebuild. Until a rebuild ends, local reads can miss
//! blocks. If a majority of the voters discard their logs before the first has caught up, only a forced recovery helps.
//! An embedded server stops with `ErrorKind::CatalogDamaged` instead of restarting, and waits for the permit only with
//! `ServerBuilder::rebuild_in_turn`. A server with a custom log or table never rebuilds.

pub(crate) mod membership_file;
mod permit;
pub(crate) mod previous_stores;
pub(crate) mod replacement;
pub(crate) mod watch;
