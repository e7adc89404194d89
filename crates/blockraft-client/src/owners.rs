//! Manages the owners of pins. Only the client `admin` may change owners.

use blockraft_blocks::Cid;
use blockraft_protocol::client::owner::{GRANTS_MAX, OWNERS_MAX};
use blockraft_protocol::client::{
    DagChange, DagOperation, DagResult, ListedOwner, OwnerRemovalOutcome, OwnerUpdate, UnpinNames, UnpinOptions,
};
use blockraft_types::NodeId;

use crate::client::Client;
use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::references::check;

impl Client {
    /// Creates an owner, or changes its rights. By default, a new owner has no quota, may not update any reference, and
    /// may not create `public/` pins.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn set_owner(&self, owner: &str, update: OwnerUpdate) -> Result<(), DagError> {
        check(owner)?;
        update.grant.iter().chain(&update.revoke).try_for_each(|name| check(name))?;
        if update.grant.len().max(update.revoke.len()) > GRANTS_MAX {
            return Err(DagError::Impossible { reason: format!("an owner has at most {GRANTS_MAX} references") });
        }
        match self.change(DagChange::SetOwner(owner.to_owned(), update)).await? {
            MemberResponse { result: DagResult::OwnerChanged, .. } => Ok(()),
            MemberResponse { result, node } => Err(refusal(result, node)),
        }
    }

    /// Removes an owner that has no tokens, pins or uploads. Returns whether the owner existed.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn remove_owner(&self, owner: &str) -> Result<bool, DagError> {
        check(owner)?;
        match self.change(DagChange::RemoveOwner(owner.to_owned())).await? {
            MemberResponse { result: DagResult::OwnerChanged, .. } => Ok(true),
            MemberResponse { result: DagResult::OwnerAbsent, .. } => Ok(false),
            MemberResponse { result, node } => Err(refusal(result, node)),
        }
    }

    /// A page of the owners after the name `after`; empty at the end.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn owners(&self, after: Option<&str>) -> Result<Vec<ListedOwner>, DagError> {
        after.map_or(Ok(()), check)?;
        match self.ask_dag(DagOperation::Owners { after: after.map(str::to_owned) }).await? {
            MemberResponse { result: DagResult::Owners(owners), .. } => Ok(owners),
            MemberResponse { result, node } => Err(refusal(result, node)),
        }
    }

    /// Returns the size in bytes of the garbage of each owner on a [page](Self::owners): the blocks left behind by its
    /// failed uploads and former pins. Garbage uses disk space, but doesn't count against the quota.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn owner_garbage(&self, page: &[ListedOwner]) -> Result<Vec<u64>, DagError> {
        let mut all = Vec::new();
        for owners in page.chunks(OWNERS_MAX) {
            let names = owners.iter().map(|owner| owner.name.clone()).collect();
            match self.ask_dag(DagOperation::OwnerGarbage(names)).await? {
                MemberResponse { result: DagResult::OwnerGarbage(bytes), .. } if bytes.len() == owners.len() => {
                    all.extend(bytes);
                }
                MemberResponse { result, node } => return Err(refusal(result, node)),
            }
        }
        Ok(all)
    }
}

impl PinSet {
    /// Removes pins like [`remove`](Self::remove), and also returns the owners whose pins of `root` remain.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn remove_own(&self, root: &Cid, options: &UnpinOptions) -> Result<OwnerRemovalOutcome, DagError> {
        let owner = &self.terms.owner;
        owner.as_deref().map_or(Ok(()), check)?;
        if let UnpinNames::Only(name) = &options.names {
            check(name)?;
        }
        match self.client.change(DagChange::RemovePinsOf(root.clone(), options.clone(), owner.clone())).await? {
            MemberResponse { result: DagResult::OwnPinsRemoved(removal), .. } => Ok(removal),
            MemberResponse { result, node } => Err(refusal(result, node)),
        }
    }
}

fn refusal(result: DagResult, node: NodeId) -> DagError {
    match result {
        DagResult::PinRefused { reason } => DagError::Impossible { reason },
        _ => DagError::Unexpected { node },
    }
}
