//! Protects newly added DAGs with an import, then pins them, updates their reference and reports the results.

use blockraft_blocks::Cid;
use blockraft_client::{Client, DagError, Import, PinOptions, PinOutcome, PinSet};
use blockraft_input::escape::escaped;
use futures::{StreamExt, stream};

use crate::block_counter::BlockCounter;
use crate::commands::pin::expiry::{self, ExpiryDeadline};
use crate::commands::pin::{failure, open_import};
use crate::commands::reference;
use crate::exit::{CliExitCode, CommandError, causes, of_dag};
use crate::output::Output;
use crate::versions::StagingPin;

/// An open import for blocks that are being put and will then be pinned.
#[derive(Debug)]
pub(crate) struct ImportSession {
    client: Client,
    import: blockraft_files::PinningImport<PinSet>,
    /// The name of the reference to point at the DAG's root once that root is pinned.
    reference: Option<String>,
    staging: StagingPin,
    /// The name and the expiry of the pins, if the user gave either.
    terms: Option<(String, Option<ExpiryDeadline>)>,
}

impl ImportSession {
    /// Opens an import; call this before the first put. `keep`, if given, changes how many versions the reference keeps
    /// pinned.
    pub(crate) async fn begin(
        client: &Client,
        reference: Option<String>,
        keep: Option<u8>,
    ) -> Result<Self, CommandError> {
        let staging = match &reference {
            Some(name) => StagingPin::of(client, name, keep).await.map_err(|error| failure(&error))?,
            None => StagingPin::default(),
        };
        let import = open_import(client).await.map_err(|error| failure(&error))?;
        Ok(Self { client: client.clone(), import, reference, staging, terms: None })
    }

    /// Like [`begin`](Self::begin) without a reference, for pins with a name or an expiry.
    pub(crate) async fn begin_with(
        client: &Client,
        name: String,
        expires: Option<ExpiryDeadline>,
    ) -> Result<Self, CommandError> {
        let import = open_import(client).await.map_err(|error| failure(&error))?;
        let terms = Some((name, expires));
        Ok(Self { client: client.clone(), import, reference: None, staging: StagingPin::default(), terms })
    }

    /// Cancels the planned update of the reference. Called when some of the content couldn't be stored.
    pub(crate) fn leave_reference(&mut self, output: &Output) {
        if let Some(name) = self.reference.take() {
            output.complain(format_args!("the reference {} wasn't changed", escaped(name)));
        }
    }

    /// Ends the import without pins. An open import would protect all later blocks from GC until it expires.
    pub(crate) async fn abandon(self) {
        self.import.end().await;
    }

    /// Pins `roots`, and points the session's reference, if it has one, at the root. A failure to pin a root is
    /// reported, and that root's blocks stay unpinned.
    pub(crate) async fn pin(self, roots: &[Cid], output: &Output) -> CliExitCode {
        let mut exit = CliExitCode::Done;
        // The reference is updated only if there is exactly one root. In all other cases the roots get ordinary pins.
        let staging = if self.reference.is_some() && roots.len() == 1 { self.staging } else { StagingPin::default() };
        let expires = self.terms.as_ref().and_then(|(_, expires)| *expires);
        let (set, options) = match self.terms {
            Some((name, _)) => {
                (self.client.pin_set().expiring(expires.map(|it| it.time)), PinOptions::default().named(name))
            }
            None => staging.pins(&self.client).await,
        };
        let set = &set;
        let options = &options;
        let pin = move |root: Cid| async move { set.add(&root, options).await };
        let mut pins = stream::iter(roots.to_vec()).map(pin).buffered(PINS_AT_ONCE).boxed();
        for (index, root) in roots.iter().enumerate() {
            let pinned = BlockCounter::new(output.format()).of_pin(&self.client, root, pins.next()).await;
            if expires.is_some() && matches!(pinned, Some(Ok(PinOutcome::AlreadyPinned))) {
                output.warn(expiry::only_extended(root));
            } else if let (Some(deadline), Some(Ok(_))) = (expires, &pinned) {
                output.remark(expiry::told(root, deadline));
            }
            if let Some(Err(error)) = pinned {
                output.note_cause(&error);
                output.complain(format_args!("{root} is stored and not pinned: {}", causes(&error)));
                if let DagError::Incomplete { .. } = error {
                    output.remark(
                        "If the import was ended or expired meanwhile, `gc` deleted these blocks: repeat the command.",
                    );
                }
                exit = exit.max(of_dag(&error));
                let left = roots.len() - index - 1;
                if of_dag(&error) == CliExitCode::Unreachable && left > 0 {
                    output.complain(format_args!("no member can be reached: the last {left} roots may have no pin"));
                    break;
                }
            }
        }
        drop(pins);
        if expires.is_some_and(|deadline| deadline.left().is_zero()) {
            output.complain("the --expires time passed during the upload; repeat the command with a later time");
            exit = exit.max(CliExitCode::Failed);
        }
        if let Some(name) = &self.reference {
            exit = exit.max(publish(&self.client, self.import.import(), name, &staging, roots, exit, output).await);
        }
        self.import.end().await;
        exit
    }
}

/// Ends the import and, if `roots` has exactly one root and it was pinned, points the reference `name` at it.
async fn publish(
    client: &Client,
    import: &Import,
    name: &str,
    staging: &StagingPin,
    roots: &[Cid],
    pinned: CliExitCode,
    output: &Output,
) -> CliExitCode {
    let failure = match (roots, pinned) {
        ([root], CliExitCode::Done) => match reference::publish(client, import, name, staging, root, output).await {
            Ok(()) => return CliExitCode::Done,
            Err(failure) => failure,
        },
        _ => {
            let reason = if pinned == CliExitCode::Done {
                "the import must have a single complete root"
            } else {
                "the new root isn't pinned"
            };
            let message = format!("the reference {} wasn't changed: {reason}", escaped(name));
            CommandError::new(CliExitCode::Failed, message)
        }
    };
    output.complain_of(&failure);
    failure.exit
}

const PINS_AT_ONCE: usize = 16;
