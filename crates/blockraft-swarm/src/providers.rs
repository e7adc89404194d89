//! The providers that routers and the DHT return, and the limits on how many of them one lookup uses.
//!
//! A lookup uses up to 32 providers with a supported and allowed address. It also takes up to 16 without one, and looks
//! up their addresses.

use std::collections::HashSet;

use libp2p::{Multiaddr, PeerId};
use reqwest::Url;

use crate::filter::DialFilter;
use crate::web_address::ip_of;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Provider {
    /// A libp2p peer, with those of its addresses that use a supported transport, if any.
    Peer(PeerId, Vec<Multiaddr>),
    Http(Url),
}

/// The providers selected from the results of one lookup. Providers without a usable address count against a separate
/// limit, so that they don't displace dialable ones.
#[derive(Debug, Default)]
pub(crate) struct ProviderSelection {
    dialable: HashSet<Provider>,
    others: HashSet<Provider>,
}

impl Provider {
    /// Returns the providers that one provider record describes. A peer that lists only HTTP addresses yields only HTTP
    /// providers, so its libp2p addresses aren't looked up.
    pub(crate) fn all(peer: Option<PeerId>, addresses: Vec<Multiaddr>, urls: impl Iterator<Item = Url>) -> Vec<Self> {
        let mut providers: Vec<_> = urls.take(URLS_MAX).map(Self::Http).collect();
        if providers.is_empty() || !addresses.is_empty() {
            providers.extend(peer.map(|peer| Self::Peer(peer, addresses)));
        }
        providers
    }

    pub(crate) fn is_dialable(&self, filter: &DialFilter) -> bool {
        match self {
            Self::Peer(_, addresses) => addresses.iter().any(|address| filter.may_allow(address)),
            Self::Http(url) => ip_of(url).is_none_or(|ip| filter.allows(ip)),
        }
    }
}

impl ProviderSelection {
    /// Returns whether the lookup may use `provider`, and counts it against its limit. A known provider is always
    /// accepted again, since it may have new addresses.
    pub(crate) fn admit(&mut self, provider: &Provider, filter: &DialFilter) -> bool {
        let (taken, limit) = if provider.is_dialable(filter) {
            (&mut self.dialable, DIALABLE_MAX)
        } else {
            (&mut self.others, OTHERS_MAX)
        };
        let identity = match provider {
            Provider::Peer(id, _) => Provider::Peer(*id, Vec::new()),
            Provider::Http(_) => provider.clone(),
        };
        taken.contains(&identity) || (taken.len() < limit && taken.insert(identity))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.dialable.len() >= DIALABLE_MAX
    }

    pub(crate) fn count(&self) -> usize {
        self.dialable.union(&self.others).count()
    }
}

const DIALABLE_MAX: usize = 32;

/// The maximum number of providers without a usable address that one lookup uses. Each needs a further lookup for its
/// addresses.
const OTHERS_MAX: usize = 16;

const URLS_MAX: usize = 4;
