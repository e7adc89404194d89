//! The owners of pins: their rights and their usage.

use blockraft_catalog::{DagOutcome, Owner, OwnerChange, OwnerRecord, OwnerUpdate, PinPage, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::owner::GRANTS_MAX;
use blockraft_types::{Position, RequestId};

use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::owners::OwnerError;
use crate::read::read_error::ReadError;
use crate::read_response::ReadResponse;
use crate::token::{TOKENS, Token};

impl Node {
    /// The rights and the usage of an owner, if it exists.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn owner(
        &self,
        owner: &Owner,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<OwnerRecord>>, ReadError> {
        let owner = owner.clone();
        self.shared.reader.look_up(consistency, move |rows| rows.owner(&owner)).await
    }

    /// The bytes of an owner's garbage in this node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[doc(hidden)]
    pub async fn owner_garbage_bytes(&self, owner: &Owner) -> Result<u64, ReadError> {
        let owner = owner.clone();
        self.shared.reader.read_aside(move |rows| Ok(rows.uncharged(&owner)?.value.garbage_bytes)).await
    }

    /// A page of at most `limit` owners, in the order of their names.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn owners(
        &self,
        after: Option<Owner>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<(Owner, OwnerRecord), Owner>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.owners(after.as_ref(), limit)).await
    }

    /// Creates an owner or changes its rights, under the request id of a client's session if one is given.
    ///
    /// # Errors
    /// See [`OwnerError`].
    pub async fn set_owner(
        &self,
        request_id: Option<RequestId>,
        owner: Owner,
        update: OwnerUpdate,
    ) -> Result<Position, OwnerError> {
        if update.grant.len().max(update.revoke.len()) > GRANTS_MAX {
            return Err(OwnerError::Rights);
        }
        // Refuse to create an owner that a leftover token refers to, such as one created while an earlier owner of this
        // name was being removed. Check `is_new` again, since a concurrent call may have just created both the owner
        // and the token.
        if self.is_new(&owner).await?
            && let Some(name) = self.token_of(&owner).await?
            && self.is_new(&owner).await?
        {
            return Err(OwnerError::HasToken(name));
        }
        match self.request(request_id, RequestCommand::Owner(owner, OwnerChange::Set(update))).await? {
            (DagOutcome::Done, position) => Ok(position),
            (DagOutcome::NotAllowed, _) => Err(OwnerError::Rights),
            _ => Err(foreign_outcome().into()),
        }
    }

    /// Removes an owner that has no tokens, pins or uploads, and tells whether it existed.
    ///
    /// # Errors
    /// See [`OwnerError`].
    pub async fn remove_owner(
        &self,
        request_id: Option<RequestId>,
        owner: Owner,
    ) -> Result<ReadResponse<bool>, OwnerError> {
        if let Some(name) = self.token_of(&owner).await? {
            return Err(OwnerError::HasToken(name));
        }
        match self.request(request_id, RequestCommand::Owner(owner, OwnerChange::Remove)).await? {
            (DagOutcome::Done, position) => Ok(ReadResponse { value: true, position }),
            (DagOutcome::OwnerAbsent, position) => Ok(ReadResponse { value: false, position }),
            (DagOutcome::NotAllowed, _) => Err(OwnerError::InUse),
            _ => Err(foreign_outcome().into()),
        }
    }

    async fn is_new(&self, owner: &Owner) -> Result<bool, WriteError> {
        Ok(self.owner(owner, Consistency::Linearizable).await.map_err(|error| self.unread(&error))?.value.is_none())
    }

    /// The name of the owner's first token.
    async fn token_of(&self, owner: &Owner) -> Result<Option<String>, WriteError> {
        let mut after = None;
        loop {
            let page = self.references(TOKENS.to_owned(), after, usize::MAX, Consistency::Linearizable).await;
            let page = page.map_err(|error| self.unread(&error))?.value;
            let found = page.references.iter().find(|(_, reference)| {
                Token::from_target(&reference.target).is_ok_and(|token| token.owner() == Some(owner))
            });
            after = page.next;
            if found.is_some() || after.is_none() {
                return Ok(found.map(|(name, _)| name.as_str().trim_start_matches(TOKENS).to_owned()));
            }
        }
    }
}
