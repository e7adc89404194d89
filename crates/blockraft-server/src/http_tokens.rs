//! Creates, lists and removes HTTP access tokens. Changes need the `admin` client.

use blockraft_catalog::settings_records::cid_of;
use blockraft_catalog::{Owner, ReferenceTarget, ReservedReferenceKind};
use blockraft_client::{Client, Consistency, DagError, ListedReference, OwnerUpdate, ReferenceChange};
use blockraft_node::token::{TOKENS, Token, TokenName, TokenScope};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use rand::random;
use thiserror::Error;

/// The rights of a new token.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TokenGrant {
    /// Which operations the token permits.
    pub scope: TokenScope,
    /// The maximum total number of bytes that may be stored with the token.
    pub quota: Option<u64>,
    /// When the token expires, in seconds since 1970.
    pub end: Option<u64>,
}

/// An HTTP access token in a listing of the cluster's tokens.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedToken {
    /// The token's name.
    pub name: TokenName,
    /// The token's stored record, which doesn't contain the secret.
    pub token: Token,
    /// The number of bytes stored with the token. It is tracked only for tokens with a quota.
    pub used: Option<u64>,
}

/// Why a token wasn't made, listed or removed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HttpTokenError {
    /// A token with this name already exists.
    #[error("there is a token called {0} already")]
    Exists(TokenName),
    /// The reference with this name isn't a token that this release can read.
    #[error("{}: the token was created by a newer release, and can't be read", blockraft_input::escape::escaped(.0))]
    Foreign(String),
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] DagError),
    /// An owner's token was requested with the `admin` scope, but owners can't administer the cluster.
    #[error("the token of an owner can't have the scope admin: use read, write or pin")]
    OwnedAdmin,
}

impl TokenGrant {
    /// Creates a grant for `scope`, with no quota and no expiry.
    #[must_use]
    pub const fn new(scope: TokenScope) -> Self {
        Self { scope, quota: None, end: None }
    }
}

/// Makes a token, and returns its text. The cluster keeps only a hash of the secret.
///
/// Once its first token is created, a cluster requires tokens on loopback too.
///
/// # Errors
/// See [`HttpTokenError`]. After an unknown outcome, remove the token and make it again.
pub async fn add(client: &Client, name: &TokenName, grant: TokenGrant) -> Result<String, HttpTokenError> {
    store(client, name, Token::issue(name, random(), grant.scope, grant.quota, grant.end)).await
}

/// Makes a token that acts for an owner, after [making or changing](Client::set_owner) the owner. A quota in `grant`
/// becomes the quota of the owner.
///
/// # Errors
/// As [`add`].
pub async fn add_for(
    client: &Client,
    name: &TokenName,
    grant: TokenGrant,
    owner: Owner,
    mut update: OwnerUpdate,
) -> Result<String, HttpTokenError> {
    if grant.scope == TokenScope::Admin {
        return Err(HttpTokenError::OwnedAdmin);
    }
    if client.reference(name.token_label().as_str(), Consistency::Linearizable).await?.is_some() {
        return Err(HttpTokenError::Exists(name.clone()));
    }
    update.quota = grant.quota.map(Some).or(update.quota);
    client.set_owner(owner.as_str(), update).await?;
    store(client, name, Token::issue_for(owner, name, random(), grant.scope, grant.end)).await
}

async fn store(client: &Client, name: &TokenName, (token, text): (Token, String)) -> Result<String, HttpTokenError> {
    require_tokens(client).await?;
    let change = ReferenceChange { name: name.token_label().into(), expected: None, target: Some(token.to_target().0) };
    match client.change_reference(change).await {
        Ok(()) => Ok(text),
        Err(DagError::ReferenceDiffers) => Err(HttpTokenError::Exists(name.clone())),
        Err(error) => Err(error.into()),
    }
}

/// Sets the marker that keeps tokens required on loopback after the last token is revoked.
async fn require_tokens(client: &Client) -> Result<(), DagError> {
    let name = ReservedReferenceKind::TokensRequired.prefix();
    if client.reference(name, Consistency::Linearizable).await?.is_some() {
        return Ok(());
    }
    let change = ReferenceChange { name: name.to_owned(), expected: None, target: Some(cid_of(&())) };
    match client.change_reference(change).await {
        Ok(()) | Err(DagError::ReferenceDiffers) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Streams all tokens, sorted by name. The stream continues after [`HttpTokenError::Foreign`].
pub fn list(client: &Client) -> BoxStream<'_, Result<ListedToken, HttpTokenError>> {
    let pages = stream::try_unfold(Some(None::<String>), move |next| async move {
        let Some(after) = next else { return Ok::<_, HttpTokenError>(None) };
        let page = client.references(TOKENS, after.as_deref(), u32::MAX, Consistency::Linearizable).await?;
        Ok(Some((stream::iter(page.references).then(move |listed| read(client, listed)), page.next.map(Some))))
    });
    pages.try_flatten().boxed()
}

/// Removes a token, which also ends its uploads. Returns whether the token existed.
///
/// # Errors
/// See [`HttpTokenError`]. The call may be repeated after any error.
pub async fn remove(client: &Client, name: &TokenName) -> Result<bool, HttpTokenError> {
    let existed = clear(client, name.token_label().as_str()).await?;
    clear(client, name.usage_label().as_str()).await?;
    Ok(existed)
}

async fn read(client: &Client, listed: ListedReference) -> Result<ListedToken, HttpTokenError> {
    let name: Option<TokenName> = listed.name.strip_prefix(TOKENS).and_then(|name| name.parse().ok());
    let (Some(name), Ok(token)) = (name, Token::from_target(&ReferenceTarget(listed.current.target))) else {
        return Err(HttpTokenError::Foreign(listed.name));
    };
    let usage = client.reference(name.usage_label().as_str(), Consistency::Linearizable).await?;
    let usage = usage.map(|usage| ReferenceTarget(usage.current.target));
    let used = token.quota.and_then(|_| token.used(usage.as_ref()).ok());
    Ok(ListedToken { name, token, used })
}

/// Deletes a reference. Returns whether the reference existed.
async fn clear(client: &Client, name: &str) -> Result<bool, DagError> {
    loop {
        let Some(found) = client.reference(name, Consistency::Linearizable).await? else { return Ok(false) };
        let change = ReferenceChange { name: name.to_owned(), expected: Some(found.current.target), target: None };
        match client.change_reference(change).await {
            // A concurrent write with the token has changed the reference, so try again.
            Err(DagError::ReferenceDiffers) => {}
            changed => return changed.map(|()| true),
        }
    }
}
