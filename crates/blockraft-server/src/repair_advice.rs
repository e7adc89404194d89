//! What an operator can do about a damaged data directory.

use std::error::Error;
use std::io;

use blockraft_blocks_segment::OpenError as BlocksError;
use blockraft_driver::RestoreFailure;
use blockraft_log_rocksdb::OpenError as LogError;
use blockraft_node::StartError;
use blockraft_transport_quic::BindError;
use blockraft_transport_quic::pki::files::ReadSecretError;

use crate::data_dir::DataDirError;
use crate::error::CatalogDamage;
use crate::file_access::is_directory;

/// Repair advice for the damage that stopped a server; `None` for other errors.
#[must_use]
pub fn advice_for(error: &anyhow::Error) -> Option<&'static str> {
    if error.is::<CatalogDamage>() { Some(CATALOG) } else { error.chain().find_map(of_cause) }
}

fn of_cause(cause: &(dyn Error + 'static)) -> Option<&'static str> {
    if let Some(error) = cause.downcast_ref::<LogError>() {
        return (!matches!(error, LogError::Locked { .. } | LogError::Newer { .. })).then_some(LOG);
    }
    if matches!(cause.downcast_ref(), Some(RestoreFailure::AppliedBeyondLog { .. } | RestoreFailure::Conflict { .. })) {
        return Some(LOG);
    }
    if matches!(cause.downcast_ref(), Some(BlocksError::Missing { .. })) {
        return Some(BLOCKS);
    }
    let is_of_identity = match cause.downcast_ref() {
        Some(DataDirError::Malformed { .. } | DataDirError::Contradiction { .. }) => true,
        Some(DataDirError::Missing { path }) => is_directory(&path.join("catalog")).unwrap_or(true),
        Some(DataDirError::Io { source, .. } | DataDirError::Secret(ReadSecretError::Io { source, .. })) => {
            matches!(source.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData)
        }
        _ => {
            matches!(cause.downcast_ref(), Some(BindError::Credentials { .. }))
                || matches!(cause.downcast_ref(), Some(StartError::ForeignLog { .. }))
                || matches!(cause.downcast_ref(), Some(blockraft_catalog::OpenError::Foreign { .. }))
        }
    };
    is_of_identity.then_some(IDENTITY)
}

pub(crate) const CATALOG: &str = "\
check the disk. A node rebuilds its catalog if the other voters are a quorum. Where that fails, use `blockraft members \
replace`; without such a quorum, run `blockraft recover` on a healthy member; without one, use `blockraft backup restore`";

const LOG: &str = "\
check the mount and the permissions of the directory `log`; if the log is damaged, use `blockraft members replace`, or \
`blockraft backup restore` for a single node";

const BLOCKS: &str = "\
mount the disk with the blocks; if the blocks are lost, create the empty directory `blocks/index`, and the node fetches them from \
the other members; a single node needs `blockraft backup restore`";

const IDENTITY: &str = "\
if node.toml, a key or another small file is damaged, put back a copy of that file alone; without a copy, use `blockraft \
members replace`, or `blockraft backup restore` for a single node";
