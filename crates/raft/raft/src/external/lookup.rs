//! Finds the store of an application, and attaches it to its member.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_types::Membership;
use data_encoding::HEXLOWER;

use crate::app::App;
use crate::external::attachment::{LocalStoreRecord, StoreAttachment, read_record};
use crate::external::store::{ExternalStore, SnapshotPurpose};
use crate::snapshot::{Snapshot, encode};
use crate::storage::files::FileStore;
use crate::storage::identity::{StoredMemberIdentity, birth};

/// Returns the application's block store, from `App::external_data` or else from `App::repairer`.
pub(crate) fn store_of<A: App>(app: &A) -> Option<Arc<dyn ExternalStore>> {
    app.external_data().map(|data| data.store()).or_else(|| Some(app.repairer()?.0))
}

/// Takes a snapshot for `purpose`. Returns `None` if the application has no block store that offers one.
pub(crate) fn snapshot_for<A: App>(app: &A, purpose: SnapshotPurpose) -> Option<Snapshot> {
    app.external_data()?.snapshot_for(app, purpose)
}

/// The member's settings that also apply to its block store.
#[derive(Clone, Copy)]
pub(crate) struct StoreLimits {
    pub(crate) request_timeout: Duration,
    pub(crate) max_log_bytes: u64,
}

/// Derives the group's unique name, which block stores use to identify it, from its initial membership.
pub(crate) fn group_name(genesis: &Membership) -> io::Result<String> {
    Ok(HEXLOWER.encode(&encode(&birth(genesis).chain)?))
}

pub(crate) fn attach<A: App>(
    store: &dyn ExternalStore,
    app: &mut A,
    files: &Arc<dyn FileStore>,
    identity: &StoredMemberIdentity,
    genesis: &Membership,
    limits: StoreLimits,
    takes_over_store: bool,
) -> io::Result<()> {
    store.attach(StoreAttachment {
        group: group_name(genesis)?,
        member: identity.node,
        is_initial_member: genesis.incarnation(identity.node).is_some(),
        takes_over_store,
        saved_record: read_record(files.as_ref())?,
        record: LocalStoreRecord::new(files),
        saves_blocks: app.database().is_none() && app.local_snapshot().is_none(),
        has_threads: files.blocks(),
        request_timeout: limits.request_timeout,
        max_log_bytes: limits.max_log_bytes,
    })
}
