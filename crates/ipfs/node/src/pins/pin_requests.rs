//! Pin requests: pins that wait for their blocks, and that clients know by an id.

use std::collections::BTreeSet;

use blockraft_blocks::Cid;
use blockraft_catalog::{
    DagNodeId, DagOutcome, Label, MissingDagNodePart, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot, RequestCommand,
};
use blockraft_input::size::human;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::dag::PinExtent;

use crate::charge_error::{QUOTA_ADVICE, usage_in_words};
use crate::pins::attempt::refusal;
use crate::pins::dag::PinError;
use crate::pins::gradual_pins::OpenedPin;
use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;

/// The state of a pin.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PinState {
    /// Work on the pin hasn't started yet.
    Queued,
    /// Pinning is in progress, and can continue with the blocks that are present.
    Pinning,
    /// The pin waits for these blocks. If the list has 100 entries, more may be missing.
    Lacks(Vec<DagNodeId>),
    /// The pin covers all its blocks.
    Complete,
    /// The pin was removed.
    Gone,
    /// The pin's next block doesn't fit into the quota of the owner. The pin continues when enough quota is free.
    OverQuota,
}

impl PinSet {
    /// Creates a recursive pin that waits for missing blocks instead of failing, or finds the existing pin with this
    /// root, CID version and name.
    ///
    /// The leader completes the pin a few seconds after its blocks have arrived, and [`fill`](Self::fill) completes it
    /// at once. [`cancel`](Self::cancel) removes the pin.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn pin_request(&self, root: PinRoot, name: Label, notes: Notes) -> Result<OpenedPin, WriteError> {
        self.open_exact(root, name, notes).await.map_err(|error| match error {
            PinError::Write(error) => error,
            _ => WriteError::Unknown {
                reason: "the pin request was refused; `PinSet::submit_pin_request` tells the reason",
            },
        })
    }

    pub(crate) async fn open_exact(&self, root: PinRoot, name: Label, notes: Notes) -> Result<OpenedPin, PinError> {
        let mut request = NewPin::new(root, PinMode::Recursive, name, notes);
        request.is_exact = true;
        self.open_waiting(request).await
    }

    /// Creates a pin that waits for missing blocks instead of failing, or finds the existing one.
    pub(crate) async fn open_waiting(&self, mut request: NewPin) -> Result<OpenedPin, PinError> {
        request.waits = true;
        loop {
            let (outcome, position) = self.request(None, RequestCommand::AddPin(request.clone())).await?;
            match outcome {
                DagOutcome::PinOpened { pin } => return Ok(OpenedPin { pin, existed: false, position }),
                DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin } => {
                    return Ok(OpenedPin { pin, existed: true, position });
                }
                // Retry: the pin was removed before this node learned its id.
                DagOutcome::PinAbsent => {}
                outcome => return Err(refusal(outcome)),
            }
        }
    }

    /// Removes the pin `old` if the pin `new` is complete at that moment. If `new` was requested as a replacement, of
    /// `old`, and a client has since requested `old` again, `old` is kept.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn replace(&self, old: PinId, new: PinId) -> Result<(), WriteError> {
        self.request(None, RequestCommand::ReplacePin { old, new }).await.map(drop)
    }

    /// The pin with this id, unless it was removed.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn get(&self, id: PinId, consistency: Consistency) -> Result<Option<PinInfo>, ReadError> {
        let pin = self.node.gradual_pin(id, consistency).await?.value.and_then(|pin| PinInfo::gradual((id, pin)));
        let mut pin = pin.filter(|pin| self.sees(pin));
        self.restore_cids(pin.as_mut_slice()).await?;
        Ok(pin)
    }

    /// Describes the usage and the quota of this set's owner, to explain [`PinError::OverQuota`]. The text begins with
    /// the size of the refused `pin` if its known part exceeds the free quota.
    #[doc(hidden)]
    pub async fn quota_usage(&self, pin: Option<(&Cid, PinExtent)>) -> Option<String> {
        let record = self.node.owner(self.owner.as_ref()?, Consistency::Linearizable).await.ok()?.value?;
        let used = record.usage.bytes();
        let quota = record.quota?;
        let mut usage = usage_in_words(used, record.usage.uploaded_bytes, quota);
        if let Some((root, extent)) = pin
            && let Some(needed) = self.known_bytes(root, extent).await
            && quota.saturating_sub(used) < needed
        {
            usage = format!("it needs at least {}, and {usage}", human(needed));
        }
        Some(match record.pins_max().filter(|pins_max| record.usage.pins >= *pins_max) {
            Some(pins_max) => {
                format!("{usage}; the owner has {} pins, and its quota allows {pins_max}", record.usage.pins)
            }
            None => usage,
        })
    }

    /// A lower bound for the total size of a pin's blocks, from a limited walk along the recorded links.
    async fn known_bytes(&self, root: &Cid, extent: PinExtent) -> Option<u64> {
        let root = DagNodeId::of(root)?;
        let sum = self.node.shared.reader.read_aside(move |rows| {
            let mut names = BTreeSet::from([root.multihash]);
            if extent == PinExtent::Recursive {
                names.extend(rows.reach_blocks(root, 1)?.value.1);
            }
            names.iter().map(|name| Ok(rows.visible(name)?.value.map_or(0, |row| u64::from(row.length)))).sum()
        });
        sum.await.ok()
    }

    /// Builds the message for [`PinState::OverQuota`], with the pin's size and the owner's usage and quota.
    #[doc(hidden)]
    pub async fn quota_refusal(&self, id: PinId) -> Result<String, ReadError> {
        let pin = self.node.gradual_pin(id, Consistency::Local).await?.value;
        let sizes = self.node.shared.reader.read_aside(move |rows| {
            let Some(pin) = &pin else { return Ok(None) };
            let Some(owner) = &pin.owner else { return Ok(None) };
            let needed = rows.least_pin_bytes(pin)?;
            let record = rows.owner(owner)?.value;
            Ok(record.and_then(|record| {
                Some((human(needed), usage_in_words(record.usage.bytes(), record.usage.uploaded_bytes, record.quota?)))
            }))
        });
        Ok(match sizes.await? {
            Some((needed, usage)) => format!(
                "the owner's quota is too small for the pin (it needs at least {needed}, and {usage}): {QUOTA_ADVICE}"
            ),
            None => PinError::OverQuota.to_string(),
        })
    }

    /// The state of a pin in this node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn state(&self, id: PinId) -> Result<PinState, ReadError> {
        let Some(pin) = self.node.gradual_pin(id, Consistency::Local).await?.value else { return Ok(PinState::Gone) };
        match pin.phase {
            PinPhase::Complete => return Ok(PinState::Complete),
            PinPhase::Releasing => return Ok(PinState::Gone),
            PinPhase::Filling if pin.is_over_quota() => {
                let lacks_space = self.node.shared.reader.read_aside(move |rows| rows.exceeds_quota(&pin)).await?;
                return Ok(if lacks_space { PinState::OverQuota } else { PinState::Pinning });
            }
            PinPhase::Filling if pin.frontier.ahead == 0 => {}
            PinPhase::Filling => return Ok(if pin.vertices == 0 { PinState::Queued } else { PinState::Pinning }),
        }
        let missing = self.node.missing_for_pin(id, None, LACKING_MAX, Consistency::Local).await?.value.items;
        // Report the pin as still progressing if some blocks that it waited for have arrived, and so are no longer
        // listed as missing, or if a present block has links that haven't been read yet.
        let has_news = (missing.len() as u64) < pin.frontier.lacking.min(LACKING_MAX as u64);
        if missing.is_empty() || has_news || missing.iter().any(|missing| missing.lack == MissingDagNodePart::Links) {
            return Ok(PinState::Pinning);
        }
        Ok(PinState::Lacks(missing.into_iter().map(|missing| missing.dag_node).collect()))
    }
}

/// The maximum number of missing DAG nodes that are checked to see whether a pin can continue.
const LACKING_MAX: usize = 100;
