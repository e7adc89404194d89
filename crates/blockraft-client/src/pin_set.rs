//! The pins of a cluster: one way to set, remove and list them.

use async_trait::async_trait;
use blockraft_blocks::Cid;
use blockraft_files::{Keeper, check_inline_root};
use blockraft_wire::client::graph::{NOTES_MAX, PinExtent, Vertex};
use blockraft_wire::client::{
    GraphAnswer, GraphChange, GraphOperation, PinOptions, PinOutcome, PinTerms, UnpinExtents, UnpinNames, UnpinOptions,
};

use crate::client::Client;
use crate::named_pins::{NamedPin, NamedPins};
use crate::pins::{GraphError, Pins, cid, vertex};
use crate::pool::Answered;
use crate::references::check;
use crate::scoped_import::ScopedImport;

/// The pins of the cluster. Pinned blocks can be neither deleted nor collected.
///
/// Each change takes effect once, also if a node dies meanwhile. That, and the options beyond extent, name and metadata,
/// need release 0.2.0 on all members. The set is a [`Keeper`] for [`blockraft_files::keep`].
///
/// # Examples
/// ```
/// use blockraft_client::{Cid, Client, GraphError, PinOptions, UnpinOptions};
///
/// async fn rename(client: &Client, root: &Cid) -> Result<(), GraphError> {
///     let pins = client.pin_set();
///     pins.add(root, &PinOptions::default().named("released")).await?;
///     pins.remove(root, &UnpinOptions::default().named("candidate")).await?;
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug)]
pub struct PinSet {
    pub(crate) client: Client,
    pub(crate) terms: PinTerms,
}

/// A listing of all pins: first the complete pins without a name, then the others by age.
#[derive(Debug)]
pub struct PinList {
    plain: Option<Pins>,
    named: NamedPins,
}

impl Client {
    /// The pins of the cluster.
    #[must_use]
    pub fn pin_set(&self) -> PinSet {
        PinSet { client: self.clone(), terms: PinTerms::default() }
    }
}

impl PinSet {
    /// Sets and removes pins of this owner, within its rights and its quota. Listings still have all pins.
    #[must_use]
    pub fn of_owner(mut self, owner: &str) -> Self {
        self.terms.owner = Some(owner.to_owned());
        self
    }

    /// Lets new pins expire at this time, in milliseconds since 1970. An existing pin keeps a longer life.
    #[must_use]
    pub const fn expiring(mut self, expires: Option<u64>) -> Self {
        self.terms.expires = expires;
        self
    }

    /// Dates new pins at this time, in milliseconds since 1970, for pins that come from another system.
    #[must_use]
    pub const fn dated(mut self, time: Option<u64>) -> Self {
        self.terms.created = time;
        self
    }

    /// Pins `root`, and waits until the pin is complete. All blocks have to be present.
    ///
    /// A pin that somebody removes during the call is set again. Until all members run release 0.2.0, an identity CID
    /// gets no pin, and a recursive pin is [impossible](GraphError::Impossible) if the CID leads to stored blocks.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn add(&self, root: &Cid, options: &PinOptions) -> Result<PinOutcome, GraphError> {
        check(&options.name)?;
        if NOTES_MAX < options.meta.len() {
            return Err(GraphError::Impossible { reason: format!("metadata has at most {NOTES_MAX} keys") });
        }
        options.meta.iter().try_for_each(|note| check(&note.key).and(check(&note.value)))?;
        self.terms.owner.as_deref().map_or(Ok(()), check)?;
        let (vertex, is_plain) = (vertex(root), self.terms == PinTerms::default());
        let mut begun_at = None;
        loop {
            let change = GraphChange::AddPin(root.clone(), options.clone());
            let answered = match vertex.and_then(|vertex| earlier_request(vertex, options.clone())) {
                _ if !is_plain => {
                    self.client.change(GraphChange::AddPinWith(root.clone(), options.clone(), self.terms.clone())).await
                }
                Some(earlier) => self.client.change_or(change, earlier).await,
                None => self.client.change(change).await,
            };
            if is_plain
                && vertex.is_none()
                && matches!(answered, Err(GraphError::TooOld { .. } | GraphError::MemberTooOld { .. }))
            {
                if options.extent == PinExtent::Recursive {
                    check_inline_root(root).map_err(|error| GraphError::Impossible { reason: error.to_string() })?;
                }
                return Ok(PinOutcome::AlreadyPinned);
            }
            let Answered { node, answer } = answered.map_err(|error| match (error, begun_at) {
                // The leader may complete the pin.
                (GraphError::Unavailable(_), Some(node)) => GraphError::Unknown { node },
                (error, _) => error,
            })?;
            begun_at = Some(node);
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

    /// Removes pins of `root`, also incomplete ones. Tells the widest extent among the pins; `None` if there was none.
    ///
    /// A set without an owner also removes the pins of owners, unless the options have a name or a successor.
    /// [`remove_own`](Self::remove_own) spares them.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn remove(&self, root: &Cid, options: &UnpinOptions) -> Result<Option<PinExtent>, GraphError> {
        match self.terms.owner {
            Some(_) => Ok(Box::pin(self.remove_own(root, options)).await?.widest),
            None => self.remove_any(root, options).await,
        }
    }

    pub(crate) async fn remove_any(&self, root: &Cid, options: &UnpinOptions) -> Result<Option<PinExtent>, GraphError> {
        if let UnpinNames::Only(name) = &options.names {
            check(name)?;
        }
        let too_old = match self.client.change(GraphChange::RemovePins(root.clone(), options.clone())).await {
            Ok(Answered { answer: GraphAnswer::PinsRemoved { widest }, .. }) => return Ok(widest),
            Ok(Answered { answer: GraphAnswer::PinRefused { reason }, .. }) => {
                return Err(GraphError::Impossible { reason });
            }
            Ok(Answered { node, .. }) => return Err(GraphError::Unexpected { node }),
            Err(error @ (GraphError::TooOld { .. } | GraphError::MemberTooOld { .. })) => error,
            Err(error) => return Err(error),
        };
        let Some(vertex) = vertex(root) else { return Ok(None) };
        let extents = match options.extents {
            _ if options.is_exact || options.successor.is_some() => return Err(too_old),
            UnpinExtents::Widest => vec![PinExtent::Recursive, PinExtent::Direct],
            UnpinExtents::Only(extent) => vec![extent],
            _ => return Err(too_old),
        };
        for extent in extents {
            if Box::pin(self.remove_beside_old(vertex, extent, &options.names)).await? {
                return Ok(Some(extent));
            }
        }
        Ok(None)
    }

    /// Lists all pins. Roots have version 1, and pins that differ only in the spelling of their root appear once.
    #[must_use]
    #[expect(deprecated, reason = "the two earlier listings are the halves of this one")]
    pub fn list(&self) -> PinList {
        PinList { plain: Some(self.client.pins()), named: self.client.named_pins() }
    }

    /// Removes pins by the requests of earlier releases; whether there was a pin.
    async fn remove_beside_old(&self, root: Vertex, extent: PinExtent, names: &UnpinNames) -> Result<bool, GraphError> {
        let nameless = GraphOperation::Unpin { root, extent };
        let named = |name| GraphOperation::UnpinNamed { root, extent, name };
        match names {
            UnpinNames::Only(name) if name.is_empty() => self.unpin(nameless).await,
            UnpinNames::Only(name) => self.unpin(named(Some(name.clone()))).await,
            UnpinNames::Named => self.unpin(named(None)).await,
            _ => Ok(self.unpin(nameless).await? | self.unpin(named(None)).await?),
        }
    }

    async fn unpin(&self, operation: GraphOperation) -> Result<bool, GraphError> {
        match self.client.ask_graph(operation).await? {
            Answered { answer: GraphAnswer::Unpinned { existed }, .. } => Ok(existed),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}

/// The request that earlier releases know, if they can honour the options.
fn earlier_request(root: Vertex, options: PinOptions) -> Option<GraphOperation> {
    let PinOptions { extent, name, meta: notes, is_exact, is_exclusive, .. } = options;
    match (name.is_empty(), notes.is_empty()) {
        _ if is_exact || is_exclusive => None,
        (true, true) => Some(GraphOperation::Pin { root, extent }),
        _ => Some(GraphOperation::PinNoted { root, extent, name, notes }),
    }
}

impl PinList {
    /// Skips the complete pins without a name, whose listing reads all blocks with links.
    #[must_use]
    pub fn without_nameless(self) -> Self {
        Self { plain: None, ..self }
    }

    /// The next pin; `None` at the end.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; a further call goes on where the error occurred.
    pub async fn next(&mut self) -> Result<Option<NamedPin>, GraphError> {
        if let Some(plain) = &mut self.plain
            && let Some((root, extent)) = plain.next().await?
        {
            return Ok(Some(NamedPin { root, extent, name: String::new(), is_complete: true }));
        }
        self.named.next().await
    }
}

#[async_trait]
impl Keeper for PinSet {
    type Import = ScopedImport;
    type Options = PinOptions;
    type Error = GraphError;

    async fn open_import(&self) -> Result<ScopedImport, GraphError> {
        ScopedImport::open(self.client.clone()).await
    }

    async fn pin_root(&self, root: &Cid, options: &PinOptions) -> Result<(), GraphError> {
        self.add(root, options).await.map(drop)
    }

    async fn end_import(&self, import: ScopedImport) {
        import.end().await;
    }
}
