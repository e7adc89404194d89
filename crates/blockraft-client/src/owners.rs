//! The owners of pins. Changes of owners need the client `admin`.

use blockraft_blocks::Cid;
use blockraft_protocol::client::owner::{GRANTS_MAX, OWNERS_MAX};
use blockraft_protocol::client::{
    GraphAnswer, GraphChange, GraphOperation, ListedOwner, OwnRemoval, OwnerUpdate, UnpinNames, UnpinOptions,
};
use blockraft_types::NodeId;

use crate::client::Client;
use crate::pin_set::PinSet;
use crate::pins::GraphError;
use crate::pool::Answered;
use crate::references::check;

impl Client {
    /// Makes an owner, or changes its rights. A new owner has no quota, no references, and may not share.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn set_owner(&self, owner: &str, update: OwnerUpdate) -> Result<(), GraphError> {
        check(owner)?;
        update.grant.iter().chain(&update.revoke).try_for_each(|name| check(name))?;
        if GRANTS_MAX < update.grant.len().max(update.revoke.len()) {
            return Err(GraphError::Impossible { reason: format!("an owner has at most {GRANTS_MAX} references") });
        }
        match self.change(GraphChange::SetOwner(owner.to_owned(), update)).await? {
            Answered { answer: GraphAnswer::OwnerChanged, .. } => Ok(()),
            Answered { answer, node } => Err(refusal(answer, node)),
        }
    }

    /// Removes an owner that has no tokens, pins or uploads. Returns whether the owner existed.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn remove_owner(&self, owner: &str) -> Result<bool, GraphError> {
        check(owner)?;
        match self.change(GraphChange::RemoveOwner(owner.to_owned())).await? {
            Answered { answer: GraphAnswer::OwnerChanged, .. } => Ok(true),
            Answered { answer: GraphAnswer::OwnerAbsent, .. } => Ok(false),
            Answered { answer, node } => Err(refusal(answer, node)),
        }
    }

    /// A page of the owners behind the name `after`; empty at the end.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn owners(&self, after: Option<&str>) -> Result<Vec<ListedOwner>, GraphError> {
        after.map_or(Ok(()), check)?;
        match self.ask_graph(GraphOperation::Owners { after: after.map(str::to_owned) }).await? {
            Answered { answer: GraphAnswer::Owners(owners), .. } => Ok(owners),
            Answered { answer, node } => Err(refusal(answer, node)),
        }
    }

    /// The bytes of garbage of each owner on a [page](Self::owners). Garbage uses disk space, but no quota.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn owner_garbage(&self, page: &[ListedOwner]) -> Result<Vec<u64>, GraphError> {
        let mut all = Vec::new();
        for owners in page.chunks(OWNERS_MAX) {
            let names = owners.iter().map(|owner| owner.name.clone()).collect();
            match self.ask_graph(GraphOperation::OwnerGarbage(names)).await? {
                Answered { answer: GraphAnswer::OwnerGarbage(bytes), .. } if bytes.len() == owners.len() => {
                    all.extend(bytes);
                }
                Answered { answer, node } => return Err(refusal(answer, node)),
            }
        }
        Ok(all)
    }
}

impl PinSet {
    /// Removes pins like [`remove`](Self::remove), and also names the owners whose pins of `root` remain.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn remove_own(&self, root: &Cid, options: &UnpinOptions) -> Result<OwnRemoval, GraphError> {
        let owner = &self.terms.owner;
        owner.as_deref().map_or(Ok(()), check)?;
        if let UnpinNames::Only(name) = &options.names {
            check(name)?;
        }
        match self.client.change(GraphChange::RemovePinsOf(root.clone(), options.clone(), owner.clone())).await? {
            Answered { answer: GraphAnswer::OwnPinsRemoved(removal), .. } => Ok(removal),
            Answered { answer, node } => Err(refusal(answer, node)),
        }
    }
}

fn refusal(answer: GraphAnswer, node: NodeId) -> GraphError {
    match answer {
        GraphAnswer::PinRefused { reason } => GraphError::Impossible { reason },
        _ => GraphError::Unexpected { node },
    }
}
