//! Keeps added graphs: an import protects the blocks at first, and pins of the roots afterwards.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_client::{Client, GraphError, Import, PinExtent};
use futures::StreamExt;
use tokio::time::timeout;

use crate::commands::pin::{exit_of, failure};
use crate::commands::reference;
use crate::escaped::escaped;
use crate::exit::{Exit, Failure, causes};
use crate::output::Output;
use crate::reach::Reach;
use crate::tally::Tally;

/// Blocks that are being put and will be pinned.
#[derive(Debug)]
pub(crate) struct Keeping {
    client: Client,
    /// `None` if the cluster's release has no pins for clients.
    import: Option<Import>,
    /// The reference that gets the root, once the root is pinned.
    reference: Option<String>,
}

impl Keeping {
    /// Opens an import before the first put.
    pub(crate) async fn begin(client: &Client, reference: Option<String>, output: &Output) -> Result<Self, Failure> {
        let import = match client.open_import().await {
            Ok(import) => Some(import),
            Err(GraphError::TooOld { .. }) => {
                output.complain("the nodes run a release without pins for clients, so nothing is pinned");
                None
            }
            Err(error) => return Err(failure(&error)),
        };
        Ok(Self { client: client.clone(), import, reference })
    }

    /// Leaves the reference as it is, because not all was stored.
    pub(crate) fn leave_reference(&mut self, output: &Output) {
        if let Some(name) = self.reference.take() {
            output.complain(format_args!("the reference {} wasn't changed", escaped(name)));
        }
    }

    /// Ends the import without pins. An open import would keep all later blocks from collection until its expiry.
    pub(crate) async fn abandon(self) {
        if let Some(import) = self.import {
            let _expires = timeout(ABANDON_TIME_MAX, import.end()).await;
        }
    }

    /// Pins the roots, and moves the reference. A failed pin is reported, and its blocks stay without a pin.
    pub(crate) async fn pin(self, roots: &[Cid], output: &Output) -> Exit {
        let Some(import) = self.import else {
            let Some(name) = self.reference else { return Exit::Done };
            output.complain(format_args!("the reference {} wasn't changed: the nodes have none", escaped(name)));
            return Exit::Failed;
        };
        let mut exit = Exit::Done;
        let reach = Reach::default();
        let mut pinning = core::pin::pin!(reach.while_there(roots));
        while let Some(root) = pinning.next().await {
            let pin = self.client.pin(root, PinExtent::Recursive);
            if let Err(error) = Tally::new(output.format()).of_pin(&self.client, root, pin).await {
                output.complain(format_args!("{root} is stored and not pinned: {}", causes(&error)));
                exit = exit.max(exit_of(&error));
                reach.heard(exit_of(&error));
            }
        }
        reach.report(roots.len(), output);
        if let Some(name) = &self.reference {
            exit = exit.max(publish(&self.client, &import, name, roots, exit, output).await);
        }
        // The import has ended already if the reference was moved. An import that can't be ended expires, and pinned
        // blocks don't need it.
        let _expires = import.end().await;
        exit
    }
}

/// Ends the import and moves the reference to the only root, if the root is pinned.
async fn publish(client: &Client, import: &Import, name: &str, roots: &[Cid], pinned: Exit, output: &Output) -> Exit {
    let failure = match (roots, pinned) {
        ([root], Exit::Done) => match reference::publish(client, import, name, root).await {
            Ok(_before) => {
                output.remark(format_args!("The reference {} names {root}.", escaped(name)));
                return Exit::Done;
            }
            Err(failure) => failure,
        },
        _ => {
            let reason = if pinned == Exit::Done { "it takes a single complete root" } else { "its root isn't pinned" };
            let message = format!("the reference {} wasn't changed: {reason}", escaped(name));
            Failure { exit: Exit::Failed, message, hint: None }
        }
    };
    output.complain(&failure.message);
    failure.exit
}

/// How long a failed command tries to end its import. The cluster may be out of reach.
const ABANDON_TIME_MAX: Duration = Duration::from_secs(5);
