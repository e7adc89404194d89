//! The cluster plan: a member's own name, all members' addresses and the cluster secret, which it is given before its
//! first start.

use std::collections::BTreeMap;
use std::path::PathBuf;

use blockraft_transport::PeerAddress;
use thiserror::Error;

use crate::address::{self, AddressError, ip_of, is_dialable};
use crate::bootstrap::secret::ClusterSecret;

/// A member's name, the addresses of all members, and the cluster's secret.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    pub(crate) name: String,
    pub(crate) address: PeerAddress,
    /// All members' addresses by name. A new cluster assigns node ids in the sort order of the names.
    pub(crate) members: BTreeMap<String, PeerAddress>,
    pub(crate) secret: ClusterSecret,
    pub(crate) host_state: Option<PathBuf>,
}

/// Why a list of members can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterPlanError {
    /// An entry of the member list has no valid address.
    #[error("invalid member {0:?}")]
    Address(String, #[source] AddressError),
    /// An entry of the member list has an address that other machines can't reach.
    #[error("other members can't reach the member {0:?}: name its own address and port")]
    NotDialable(String),
    /// An entry of the member list has no name, and none can be derived from its address.
    #[error("the member {0:?} needs a name: write NAME=HOST:PORT")]
    Unnamed(String),
    /// Two entries of the member list have this name or address.
    #[error("{0} is listed twice: write NAME=HOST:PORT, with another name and address for each member")]
    Repeated(String),
    /// The member's own name is not listed.
    #[error("the name {name:?} is not among the members ({})", listed.join(", "))]
    #[non_exhaustive]
    NotListed {
        /// The member's name.
        name: String,
        /// The names in the member list.
        listed: Vec<String>,
    },
}

impl ClusterPlan {
    /// Parses a member list into the cluster plan for the member `name`.
    ///
    /// `members` lists `NAME=HOST:PORT` for each member, in any order, separated by commas or white space. Without
    /// `NAME=`, a member's name is its host name up to the first dot. The case of letters doesn't matter.
    ///
    /// # Errors
    /// See [`ClusterPlanError`].
    pub fn new(name: &str, members: &str, secret: ClusterSecret) -> Result<Self, ClusterPlanError> {
        let text = members.to_lowercase().split('=').map(str::trim).collect::<Vec<_>>().join("=");
        let mut members = BTreeMap::new();
        for entry in text
            .split(|letter: char| matches!(letter, ',' | '"') || letter.is_whitespace())
            .filter(|entry| !entry.is_empty())
        {
            let (name, address) = parse_entry(entry)?;
            if members.values().any(|other| *other == address) {
                return Err(ClusterPlanError::Repeated(address.to_string()));
            }
            if members.insert(name.clone(), address).is_some() {
                return Err(ClusterPlanError::Repeated(name));
            }
        }
        let name = name.trim().trim_matches('"').to_lowercase();
        match members.get(&name).cloned() {
            Some(address) => Ok(Self { name, address, members, secret, host_state: None }),
            None => Err(ClusterPlanError::NotListed { name, listed: members.into_keys().collect() }),
        }
    }

    /// Records in `dir`, which must be outside the volume, that this host has run a member of the cluster.
    ///
    /// On an empty or unmounted volume, the member then waits for admission, and never bootstraps the cluster again.
    #[must_use]
    pub fn with_host_state(self, dir: impl Into<PathBuf>) -> Self {
        Self { host_state: Some(dir.into()), ..self }
    }

    /// The members' addresses as text, by name.
    pub(crate) fn listed(&self) -> BTreeMap<String, String> {
        self.members.iter().map(|(name, address)| (name.clone(), address.to_string())).collect()
    }
}

fn parse_entry(entry: &str) -> Result<(String, PeerAddress), ClusterPlanError> {
    let (name, text) = entry.split_once('=').map_or((None, entry), |(name, text)| (Some(name), text));
    let address = address::parse(text).map_err(|source| ClusterPlanError::Address(entry.to_owned(), source))?;
    if !is_dialable(&address) {
        return Err(ClusterPlanError::NotDialable(entry.to_owned()));
    }
    let host = text.split(['.', ':']).next().filter(|_| ip_of(&address).is_none());
    let name =
        name.or(host).filter(|name| !name.is_empty()).ok_or_else(|| ClusterPlanError::Unnamed(entry.to_owned()))?;
    Ok((name.to_owned(), address))
}
