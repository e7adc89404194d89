//! The ordered feed of applied entries from the state machine to the data plane, which replicates and reclaims
//! payloads.
//!
//! Applying an entry and reporting its results are one step, and a view of the catalog is opened only between steps. So
//! the result of a catalog query reflects exactly the entries reported by then. Otherwise a block whose delete is
//! applied but not yet reported would count as an orphan, and its bytes could be reclaimed while the log still needs
//! them.

use blockraft_blocks::Multihash;
use blockraft_catalog::{CatalogReader, Table};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tracing::error;

use crate::member::payload::BlockPayload;
use crate::payloads::ExchangeInput;
use crate::payloads::ticket::CatalogQueryId;

/// The sending end of the feed, shared by the apply thread and the tasks that look up blocks in the catalog.
#[derive(Debug)]
pub struct AppliedEntrySender<P = BlockPayload> {
    // The lock orders the feed: running a step and sending its inputs happen together under the lock.
    inputs: Mutex<mpsc::UnboundedSender<ExchangeInput<P>>>,
}

impl<P> AppliedEntrySender<P> {
    /// Creates the sender and the receiver. The channel is unbounded, but its length is limited by how far the apply
    /// thread may be ahead of the receiving loop.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<ExchangeInput<P>>) {
        let (inputs, told) = mpsc::unbounded_channel();
        (Self { inputs: Mutex::new(inputs) }, told)
    }

    /// Runs `step`, and sends the inputs that it returns to the data plane. A lock keeps other calls out in between, so
    /// inputs arrive in the order of the steps.
    pub(crate) fn in_order<T>(&self, step: impl FnOnce() -> (T, Vec<ExchangeInput<P>>)) -> T {
        let inputs = self.inputs.lock();
        let (value, told) = step();
        for input in told {
            // The send fails only if the data plane is gone, which means that the node has stopped.
            drop(inputs.send(input));
        }
        value
    }

    /// Responds to the data plane's query for which of the blocks `names` have no catalog record, neither in the
    /// current state nor in a snapshot in the catalog's other slot.
    ///
    /// Entries can be applied during the lookup.
    pub fn check_rows<T: Table>(&self, rows: &CatalogReader<T>, ticket: CatalogQueryId, names: Vec<Multihash>) {
        let row_names = self.in_order(|| (rows.row_names(), Vec::new()));
        let named = row_names.include_many(&names);
        // Release the catalog view before responding, to avoid a deadlock: a table may make writes wait for open views,
        // and the writer holds the lock that is needed to send the response.
        drop(row_names);
        let absent = match named {
            Ok(named) => {
                let rowless = names.into_iter().zip(named).filter(|(_, is_named)| !is_named);
                rowless.map(|(name, _)| name).collect()
            }
            Err(error) => {
                // If the table can't be read, no block is reported as absent.
                error!(error = &error as &dyn std::error::Error, "catalog_unreadable");
                Vec::new()
            }
        };
        // Entries may have been applied since the lookup, but sending the stale result is safe, because the data plane
        // gets their results first. If such an entry created or deleted a block's catalog record, the data plane has
        // dropped its query for that block. A block that has become an orphan only since the lookup is checked again
        // before its bytes are reclaimed.
        self.in_order(|| ((), vec![ExchangeInput::RowsChecked { ticket, absent }]));
    }
}

#[cfg(test)]
mod tests;
