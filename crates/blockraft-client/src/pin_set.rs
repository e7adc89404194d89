//! `PinSet`, the API for adding, removing and listing a cluster's pins.

use async_trait::async_trait;
use blockraft_blocks::Cid;
use blockraft_files::PinningBackend;
use blockraft_protocol::client::dag::{NOTES_MAX, PinExtent};
use blockraft_protocol::client::{DagChange, DagResult, PinOptions, PinOutcome, PinOwnerAndLifetime, UnpinOptions};

use crate::client::Client;
use crate::pins::{DagError, cid};
use crate::pool::MemberResponse;
use crate::references::check;
use crate::scoped_import::ScopedImport;

/// The pins of the cluster. Pinned blocks can be neither deleted nor collected.
///
/// Each change takes effect once, even if a node crashes during the call. The set is a [`PinningBackend`] for
/// [`blockraft_files::keep`].
///
/// # Examples
/// ```
/// use blockraft_client::{Cid, Client, DagError, PinOptions, UnpinOptions};
///
/// async fn rename(client: &Client, root: &Cid) -> Result<(), DagError> {
///     let pins = client.pin_set();
///     pins.add(root, &PinOptions::default().named("released")).await?;
///     pins.remove(root, &UnpinOptions::default().named("candidate")).await?;
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug)]
pub struct PinSet {
    pub(crate) client: Client,
    pub(crate) terms: PinOwnerAndLifetime,
}

impl Client {
    /// The pins of the cluster.
    #[must_use]
    pub fn pin_set(&self) -> PinSet {
        PinSet { client: self.clone(), terms: PinOwnerAndLifetime::default() }
    }
}

impl PinSet {
    /// Makes this set add and remove pins on behalf of `owner`, subject to that owner's rights and quota. Listings
    /// still include all pins.
    #[must_use]
    pub fn of_owner(mut self, owner: &str) -> Self {
        self.terms.owner = Some(owner.to_owned());
        self
    }

    /// Lets new pins expire at this time, in milliseconds since 1970. An existing pin keeps its expiry if that is
    /// later.
    #[must_use]
    pub const fn expiring(mut self, expires: Option<u64>) -> Self {
        self.terms.expires = expires;
        self
    }

    /// Sets the creation time of new pins, in milliseconds since 1970. Meant for pins that come from another system.
    #[must_use]
    pub const fn dated(mut self, time: Option<u64>) -> Self {
        self.terms.created = time;
        self
    }

    /// Pins `root`, and waits until the pin is complete. All blocks have to be present.
    ///
    /// A pin that somebody removes during the call is set again.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn add(&self, root: &Cid, options: &PinOptions) -> Result<PinOutcome, DagError> {
        check(&options.name)?;
        if options.meta.len() > NOTES_MAX {
            return Err(DagError::Impossible { reason: format!("metadata has at most {NOTES_MAX} keys") });
        }
        options.meta.iter().try_for_each(|note| check(&note.key).and(check(&note.value)))?;
        self.terms.owner.as_deref().map_or(Ok(()), check)?;
        let change = if self.terms == PinOwnerAndLifetime::default() {
            DagChange::AddPin(root.clone(), options.clone())
        } else {
            DagChange::AddPinWith(root.clone(), options.clone(), self.terms.clone())
        };
        let mut begun_at = None;
        loop {
            let response = self.client.change(change.clone()).await;
            let MemberResponse { node, result } = response.map_err(|error| match (error, begun_at) {
                // An earlier request has already begun the pin, and the leader may still complete it. So report an
                // unknown outcome instead of `Unavailable`.
                (DagError::Unavailable(_), Some(node)) => DagError::Unknown { node },
                (error, _) => error,
            })?;
            begun_at = Some(node);
            return match result {
                DagResult::Pinned { already: false } => Ok(PinOutcome::Pinned),
                DagResult::Pinned { already: true } => Ok(PinOutcome::AlreadyPinned),
                DagResult::PinGoesOn => continue,
                DagResult::PinIncomplete { missing } => {
                    Err(DagError::Incomplete { root: root.clone(), missing: missing.iter().map(cid).collect() })
                }
                DagResult::PinRefused { reason } => Err(DagError::Impossible { reason }),
                _ => Err(DagError::Unexpected { node }),
            };
        }
    }

    /// Removes pins of `root`, including incomplete ones. Returns the widest extent among the removed pins, or `None`
    /// if no pin was removed.
    ///
    /// Only pins of this pin set's owner are removed. A pin set without an owner removes only pins that have no owner.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn remove(&self, root: &Cid, options: &UnpinOptions) -> Result<Option<PinExtent>, DagError> {
        Ok(Box::pin(self.remove_own(root, options)).await?.widest)
    }
}

#[async_trait]
impl PinningBackend for PinSet {
    type Import = ScopedImport;
    type Options = PinOptions;
    type Error = DagError;

    async fn open_import(&self) -> Result<ScopedImport, DagError> {
        ScopedImport::open(self.client.clone()).await
    }

    async fn pin_root(&self, root: &Cid, options: &PinOptions) -> Result<(), DagError> {
        self.add(root, options).await.map(drop)
    }

    async fn end_import(&self, import: ScopedImport) {
        import.end().await;
    }
}
