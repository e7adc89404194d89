//! Pinning graphs, listing pins, and collecting unpinned blocks.

use std::collections::VecDeque;

use blockraft_blocks::{Cid, CidTarget, Multihash};
use blockraft_files::check_inline_root;
use blockraft_types::NodeId;
use blockraft_wire::client::graph::{CollectPurpose, Pin, PinExtent, Survey, Vertex};
use blockraft_wire::client::reference::NAME_BYTES_MAX;
use blockraft_wire::client::{GiveUpReason, GraphAnswer, GraphOperation};
use thiserror::Error;

use crate::client::Client;
use crate::pool::{Answered, AskError, RequestKind};
use crate::unavailable::Unavailable;

/// The effect of a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PinOutcome {
    /// The pin is new.
    Pinned,
    /// The pin existed before.
    AlreadyPinned,
}

/// A page of unpinned blocks that were collected, or counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// How many blocks.
    pub blocks: u64,
    /// The length of the blocks in bytes.
    pub bytes: u64,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<Multihash>,
}

/// Why a request about pins or imports failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum GraphError {
    /// No member could answer, and nothing was done. Try again later.
    #[error("no node could do it")]
    Unavailable(#[source] Unavailable),
    /// No attempt was answered. The request may have been carried out, or may be yet.
    #[error("whether it was done is unknown: node {node} took the request, and no outcome came back")]
    Unknown {
        /// The member asked.
        node: NodeId,
    },
    /// Blocks of the graph are absent, so no block was pinned.
    #[error("{} blocks below {root} are absent, {} among them: put them first", missing.len(), first(missing))]
    Incomplete {
        /// The root.
        root: Cid,
        /// Absent blocks, nearest to the root first; possibly not all.
        missing: Vec<Cid>,
    },
    /// The pin can't be set.
    #[error("{reason}")]
    Impossible {
        /// The reason, as the node says.
        reason: String,
    },
    /// An import is open that may need any block, or a graph is being pinned, so nothing is collected.
    #[error("blocks are being imported or pinned: they can be collected once that has ended")]
    HeldByImport,
    /// Too many imports are open.
    #[error("too many imports are open; some will end or expire")]
    TooManyImports,
    /// The import has expired. Blocks that it found may have been collected since: put them again.
    #[error("the import has expired: blocks that it found may be gone")]
    ImportExpired,
    /// The reference is not as expected, and was not changed. Read the reference again.
    #[error("the reference was changed meanwhile")]
    ReferenceDiffers,
    /// The name is too long.
    #[error("a name of {bytes} bytes is too long: the limit is {NAME_BYTES_MAX}")]
    NameTooLong {
        /// The length of the name in bytes.
        bytes: usize,
    },
    /// Nothing was done, since a member isn't known to run a release with these requests.
    #[error("node {node} isn't known to run a release that can do it: upgrade the node, or start it")]
    MemberTooOld {
        /// The member.
        node: NodeId,
    },
    /// The node runs a release without these requests.
    #[error("node {node} runs a release that can't do it: upgrade the node")]
    TooOld {
        /// The member asked.
        node: NodeId,
    },
    /// The cluster refuses the request for good.
    #[error("node {node} refuses: {reason}")]
    Refused {
        /// The member asked.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
    /// The node's answer makes no sense.
    #[error("node {node} gave an answer that this release doesn't know")]
    Unexpected {
        /// The member asked.
        node: NodeId,
    },
}

impl Client {
    /// Pins `root`, or all blocks below it, and waits until the pin is set.
    ///
    /// Pinned blocks can't be deleted or collected. Bytes inside an identity CID need no pin. A recursive pin of an
    /// identity CID that leads to stored blocks is [impossible](GraphError::Impossible).
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn pin(&self, root: &Cid, extent: PinExtent) -> Result<PinOutcome, GraphError> {
        self.pin_by(root, extent, |root| GraphOperation::Pin { root, extent }).await
    }

    /// Repeats a request for a pin until the pin is set.
    pub(crate) async fn pin_by(
        &self,
        root: &Cid,
        extent: PinExtent,
        operation: impl Fn(Vertex) -> GraphOperation,
    ) -> Result<PinOutcome, GraphError> {
        let Some(vertex) = vertex(root) else {
            if extent == PinExtent::Recursive {
                check_inline_root(root).map_err(|error| GraphError::Impossible { reason: error.to_string() })?;
            }
            return Ok(PinOutcome::AlreadyPinned);
        };
        loop {
            let Answered { node, answer } = self.ask_graph(operation(vertex)).await?;
            return match answer {
                GraphAnswer::Pinned { already: false } => Ok(PinOutcome::Pinned),
                GraphAnswer::Pinned { already: true } => Ok(PinOutcome::AlreadyPinned),
                GraphAnswer::PinGoesOn => continue,
                GraphAnswer::PinIncomplete { missing } => {
                    Err(GraphError::Incomplete { root: root.clone(), missing: missing.iter().map(cid).collect() })
                }
                GraphAnswer::PinRefused { reason } => Err(GraphError::Impossible { reason }),
                _ => Err(GraphError::Unexpected { node }),
            };
        }
    }

    /// Removes the pin without a name; the answer tells whether the pin existed.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn unpin(&self, root: &Cid, extent: PinExtent) -> Result<bool, GraphError> {
        let Some(root) = vertex(root) else { return Ok(false) };
        match self.ask_graph(GraphOperation::Unpin { root, extent }).await? {
            Answered { answer: GraphAnswer::Unpinned { existed }, .. } => Ok(existed),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// All complete pins without a name, in the order of their roots' multihashes. [`named_pins`](Self::named_pins) lists
    /// the others.
    #[must_use]
    pub fn pins(&self) -> Pins {
        Pins { client: self.clone(), found: VecDeque::new(), next: Next::Page { after: None } }
    }

    /// Collects unpinned blocks, or counts them, on a page of the listing behind `after`.
    ///
    /// **All blocks without a pin go**, also a block put a moment ago, but for blocks that an open
    /// [import](Self::open_import) put or found. Only the client `admin` may remove blocks.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn collect(&self, after: Option<Multihash>, purpose: CollectPurpose) -> Result<Collected, GraphError> {
        let operation = GraphOperation::Collect { after, limit: PAGE, purpose };
        match self.ask_graph(operation).await? {
            Answered { answer: GraphAnswer::Collected { blocks, bytes, next }, node } => {
                // A listing that doesn't advance would never end.
                let advances = next.is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(Collected { blocks, bytes, next }).ok_or(GraphError::Unexpected { node })
            }
            Answered { answer: GraphAnswer::HeldByImport, .. } => Err(GraphError::HeldByImport),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// Counts unpinned blocks on a page of the listing behind `after`, and those that a continuous collection would take.
    ///
    /// The settings in the answer are those of the node that answered.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn survey(&self, after: Option<Multihash>) -> Result<Survey, GraphError> {
        match self.ask_graph(GraphOperation::Survey { after, limit: PAGE }).await? {
            Answered { answer: GraphAnswer::Surveyed(survey), node } => {
                // A listing that doesn't advance would never end.
                let advances = survey.next.is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(survey).ok_or(GraphError::Unexpected { node })
            }
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    pub(crate) async fn ask_graph(&self, operation: GraphOperation) -> Result<Answered<GraphAnswer>, GraphError> {
        let effect = match &operation {
            // A repetition that is carried out late would undo what came in between.
            GraphOperation::Unpin { .. }
            | GraphOperation::EndImport { .. }
            | GraphOperation::ChangeReference(_)
            | GraphOperation::Publish { .. }
            | GraphOperation::UnpinNamed { .. }
            | GraphOperation::Collect { purpose: CollectPurpose::Remove, .. } => RequestKind::Write,
            _ => RequestKind::Repeatable,
        };
        match self.pool.ask(&operation, effect, &mut self.pool.attempts()).await {
            Ok(Answered { answer: GraphAnswer::MemberTooOld { node }, .. }) => Err(GraphError::MemberTooOld { node }),
            Ok(answered) => Ok(answered),
            Err(error) => Err(failure(error)),
        }
    }
}

fn failure(error: AskError) -> GraphError {
    match error {
        AskError::Unavailable(unavailable) => GraphError::Unavailable(unavailable),
        AskError::Unknown { node } => GraphError::Unknown { node },
        AskError::Refused { node, reason: GiveUpReason::Malformed } => GraphError::TooOld { node },
        AskError::Refused { node, reason } => GraphError::Refused { node, reason },
        AskError::TooLarge(_) => unreachable!("requests about graphs have few bytes"),
    }
}

/// A listing of pins.
#[derive(Debug)]
pub struct Pins {
    client: Client,
    found: VecDeque<Pin>,
    next: Next,
}

#[derive(Clone, Copy, Debug)]
enum Next {
    Page { after: Option<Multihash> },
    End,
}

impl Pins {
    /// The next pin; `None` at the end.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; a further call goes on where the error occurred.
    pub async fn next(&mut self) -> Result<Option<(Cid, PinExtent)>, GraphError> {
        loop {
            if let Some(pin) = self.found.pop_front() {
                return Ok(Some((cid(&pin.root), pin.extent)));
            }
            let Next::Page { after } = self.next else { return Ok(None) };
            let operation = GraphOperation::Pins { after };
            match self.client.ask_graph(operation).await? {
                Answered { answer: GraphAnswer::Pins { pins, next }, node } => {
                    self.next = match next {
                        None => Next::End,
                        Some(next) if after.is_none_or(|after| after < next) => Next::Page { after: Some(next) },
                        Some(_) => return Err(GraphError::Unexpected { node }),
                    };
                    self.found.extend(pins);
                }
                Answered { node, .. } => return Err(GraphError::Unexpected { node }),
            }
        }
    }
}

pub(crate) fn vertex(cid: &Cid) -> Option<Vertex> {
    match cid.target() {
        CidTarget::Stored(multihash) => Some(Vertex { multihash: *multihash, codec: cid.codec() }),
        CidTarget::Inline(_) => None,
    }
}

pub(crate) const fn cid(vertex: &Vertex) -> Cid {
    Cid::v1(vertex.codec, vertex.multihash)
}

fn first(missing: &[Cid]) -> String {
    missing.first().map_or_else(|| "none".to_owned(), ToString::to_string)
}

/// Blocks that one request looks at.
const PAGE: u32 = 1_000;
