//! The file `committed`, which records the last entry applied before a shutdown.
//!
//! The next start applies the log up to that entry without waiting for a leader. The file is only a hint: it is ignored
//! if it is damaged, or if the log has no matching entry.

use std::io;

use blockraft_driver::StateMachine;
use blockraft_log::{Anchor, LogReader};
use blockraft_types::{ChainDigest, Position};

use crate::app::App;
use crate::error::{Error, failed};
use crate::snapshot::{decode, encode};
use crate::state::{AppReplica, AppState};
use crate::storage::files::FileStore;
use crate::storage::identity::GROUP;

/// Writes the last applied entry's position to the file `committed`. Does nothing for an application with a database,
/// which stores that position itself.
pub(crate) fn record<A: App>(state: &AppState<A>, files: &dyn FileStore) -> io::Result<()> {
    let anchor = state.change(|AppReplica { app, applied }| Ok(app.database().is_none().then(|| applied.anchor())))?;
    anchor.map_or(Ok(()), |Anchor { position, chain }| files.replace(NAME, &encode(&(position, chain))?))
}

/// Applies the log up to the entry recorded in the file `committed`. Stops early without an error if the log is
/// unreadable or doesn't match, since the driver reports that when it starts.
pub(crate) fn replay(machine: &mut impl StateMachine, log: &dyn LogReader, files: &dyn FileStore) -> Result<(), Error> {
    let recorded = files.read(NAME).and_then(|bytes| decode::<(Position, ChainDigest)>(&bytes));
    let Ok((Position { index: last, .. }, chain)) = recorded else { return Ok(()) };
    let read = |first| log.entries(GROUP, first, last, READ_BYTES).unwrap_or_default();
    if last <= machine.applied().position.index || read(last).first().is_none_or(|entry| entry.head.chain != chain) {
        return Ok(());
    }
    while let applied = machine.applied()
        && applied.position.index < last
        && let entries @ [first, ..] = &read(applied.position.index.next())[..]
        && first.head.follows(applied.chain)
    {
        machine.apply(entries).map_err(failed(format!("replaying the log in {files}")))?;
    }
    Ok(())
}

const NAME: &str = "committed";
const READ_BYTES: u64 = 4 << 20;
