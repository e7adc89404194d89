//! Pinning a graph whose links are not recorded yet: the node reads the links from its blocks.

#![expect(deprecated, reason = "the earlier ways to pin build on each other")]

use core::time::Duration;

use blockraft_blocks::stand_in::StandIn;
use blockraft_catalog::{Completeness, Label, Links, NewPin, Notes, PinMode, PinRoot, Vertex};
use blockraft_graph::links::{LinksLimits, links, stored};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use blockraft_types::{ImportId, Position};
use futures::future::BoxFuture;
use tokio::time::Instant;
use tracing::info;

use crate::answer::{Answer, Written};
use crate::gc::import::{Import, ImportError};
use crate::node::Node;
use crate::pins::graph::{PinError, unread};

/// How far pinning a graph has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pinning {
    /// The pin is set.
    Done(Written),
    /// The time is over. The links read so far are recorded, and the next call goes on from there.
    GoesOn {
        /// The position of the last look at the graph.
        position: Position,
    },
}

impl Node {
    /// Pins `root` like [`pin`](Self::pin), and records missing links before, as the blocks have them.
    ///
    /// The call ends after about `time_max`, since large graphs take long. A graph over the
    /// [limits](blockraft_catalog::PinLimits) of one command gets a gradual pin without a name, which
    /// [`pins`](Self::pins) lists from the first step on. Once blocks were ever collected by age, a graph whose links
    /// aren't recorded gets such a pin as well. [`unpin`](Self::unpin) removes either kind.
    ///
    /// # Errors
    /// See [`PinError`]. Links recorded until then stay recorded. A gradual pin that can't be completed is released,
    /// unless somebody else opened the pin with [notes](Notes).
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_with_links(&self, root: Vertex, mode: PinMode, time_max: Duration) -> Result<Pinning, PinError> {
        let deadline = Instant::now() + time_max;
        let paused = &self.shared.paused_imports;
        let mut import = None;
        if mode == PinMode::Recursive
            && let Some(paused) = paused.resume(&root)
        {
            import = self.resumed(paused).await;
        }
        let pinning = self.pin_within(root, mode, deadline, &mut import).await;
        match (import, &pinning) {
            (None, _) => {}
            (Some(import), Ok(Pinning::GoesOn { .. })) => paused.pause(root, import.id(), self.shared.writer.clone()),
            (Some(import), _) => {
                if let Err(error) = import.end().await {
                    // The import expires by itself.
                    info!(error = &error as &dyn std::error::Error, "import_not_ended");
                }
            }
        }
        pinning
    }

    /// A paused import, unless the import has expired.
    async fn resumed(&self, import: ImportId) -> Option<Import> {
        // The calls may be too short for a renewal by the import itself.
        match self.keep_import(import).await {
            Err(ImportError::Expired) => None,
            Ok(_) | Err(ImportError::TooMany | ImportError::Write(_)) => Some(self.kept(import)),
        }
    }

    /// Pins `root`, and opens `import` if links have to be read.
    fn pin_within<'a>(
        &'a self,
        root: Vertex,
        mode: PinMode,
        deadline: Instant,
        import: &'a mut Option<Import>,
    ) -> BoxFuture<'a, Result<Pinning, PinError>> {
        Box::pin(async move {
            let mut at_least = Position::ZERO;
            if mode == PinMode::Recursive
                && !self.shared.reader.nameless_pins(root, mode, at_least.index).await?.is_empty()
            {
                return self.pin_large(root, deadline).await;
            }
            loop {
                let begun = Instant::now();
                // A command whose graph is incomplete would walk through the graph on every replica, in vain.
                let missing = match mode {
                    PinMode::Direct => Vec::new(),
                    PinMode::Recursive => {
                        let Answer { value, position } = self.reach(root, Consistency::Confirmed { at_least }).await?;
                        at_least = position;
                        match value {
                            Completeness::Complete { .. } => Vec::new(),
                            Completeness::Incomplete { missing } => missing,
                            Completeness::TooLarge => return self.pin_large(root, deadline).await,
                        }
                    }
                };
                // Each call walks through all recorded links again. A long walk must not use up the time for further links.
                let walk = begun.elapsed();
                let deadline = if walk < SHORT_WALK { deadline } else { deadline.max(begun + WALKS_PER_CALL * walk) };
                let unread = unread(&missing);
                if unread.is_empty() {
                    if !missing.is_empty() {
                        return Err(PinError::Incomplete { missing, position: at_least });
                    }
                    return self.pin(root, mode).await.map(Pinning::Done);
                }
                if self.shared.rows.collects_since().is_some() {
                    // A collection waits for gradual pins alone, and reading the links may take long.
                    return self.pin_large(root, deadline).await;
                }
                if import.is_none() {
                    // Until the first collection by age, any open import keeps all blocks.
                    *import = match self.open_import().await {
                        Ok(import) => Some(import),
                        Err(ImportError::Write(error)) => return Err(error.into()),
                        // Others are open, and keep the blocks as well.
                        Err(ImportError::TooMany | ImportError::Expired) => None,
                    };
                }
                at_least = at_least.max(self.record_below(unread, deadline).await?);
                if deadline <= Instant::now() {
                    return Ok(Pinning::GoesOn { position: at_least });
                }
            }
        })
    }

    /// Pins a graph that is too large for one command.
    async fn pin_large(&self, root: Vertex, deadline: Instant) -> Result<Pinning, PinError> {
        let pinned = self.pin_in_steps(root, PinMode::Recursive, Label::default(), Notes::default(), deadline).await;
        pinned.map_err(|error| match error {
            PinError::Write(WriteError::MemberTooOld { node }) => PinError::MemberTooOld { node },
            error => error,
        })
    }

    /// Pins a graph of any size by a gradual pin.
    pub(crate) async fn pin_in_steps(
        &self,
        root: Vertex,
        mode: PinMode,
        name: Label,
        notes: Notes,
        deadline: Instant,
    ) -> Result<Pinning, PinError> {
        let request = NewPin::new(PinRoot::any(root), mode, name, notes);
        match self.pin_set().attempt_pin(None, request.clone(), deadline).await {
            Err(PinError::Write(WriteError::MemberTooOld { .. })) => {
                self.pin_in_steps_beside_old(request, deadline).await
            }
            attempted => attempted,
        }
    }
}

/// The stored blocks that a block links to, also through identity CIDs.
pub(crate) fn links_of(vertex: Vertex, bytes: &[u8]) -> Result<Links, PinError> {
    let (vertex, limits) = (Vertex { codec: StandIn::unmarked(vertex.codec), ..vertex }, LinksLimits::WIDE);
    let found = links(vertex.codec, bytes, limits).and_then(|cids| stored(cids, limits));
    let found = found.map_err(|source| PinError::Links { vertex, source })?;
    Links::wide(found.iter().filter_map(Vertex::of)).map_err(|_| PinError::TooLarge)
}

/// A call takes at least so many times as long as its walk, unless the walk is short.
const WALKS_PER_CALL: u32 = 8;
const SHORT_WALK: Duration = Duration::from_millis(50);

/// How many blocks all requests together hold in memory to read their links.
pub(crate) const LINK_READS_MAX: usize = 8;
