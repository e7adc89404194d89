//! Host names under which the gateway serves content with its own origin.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_catalog::{Label, ReservedReferenceKind};
use thiserror::Error;

/// The domains with a subdomain for each root, and the web sites. `CID.ipfs.localhost` needs no entry.
///
/// ```
/// use blockraft_http::HttpConfig;
///
/// let mut config = HttpConfig::new("0.7.0");
/// config.hosts.add_domain("gateway.example")?;
/// config.hosts.add_site("www.example.org", "www")?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VirtualHosts {
    domains: BTreeSet<String>,
    sites: BTreeMap<String, Label>,
}

/// Why a host can't be added.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AddHostError {
    /// The text isn't a valid host name.
    #[error(
        "{host:?} is not a valid host name: write a name such as \"example.org\", in ASCII, without scheme, port, path or *, and no IP address"
    )]
    Name {
        /// The invalid host name.
        host: String,
    },
    /// The host name is already in use as a site or a subdomain.
    #[error("{host:?} can't be a site and also another site or a subdomain for a CID or IPNS name")]
    Taken {
        /// The host name.
        host: String,
    },
    /// The reference can't be a site.
    #[error("{reference:?} can't be a site: a reference's name has 1 to 255 bytes, and doesn't begin with {RESERVED}")]
    Reference {
        /// The name of the reference.
        reference: String,
    },
}

/// The content that a host name selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostTarget<'a> {
    /// The base domain of a subdomain gateway, which redirects `/ipfs/CID` paths to subdomains.
    Domain,
    /// `ROOT.ipfs.DOMAIN`, with the root as the client wrote it.
    Subdomain { root: &'a str },
    /// `NAME.ipns.DOMAIN`.
    Mutable,
    /// A web site, with the name of its reference.
    Site(&'a Label),
}

impl VirtualHosts {
    /// Serves each root under `CID.ipfs.DOMAIN`, and redirects `DOMAIN/ipfs/CID` there.
    ///
    /// # Errors
    ///
    /// The text isn't a valid host name, or a site has one of the subdomains.
    pub fn add_domain(&mut self, domain: &str) -> Result<(), AddHostError> {
        let domain = host_name(domain)?;
        if let Some(site) = self.sites.keys().find(|site| subdomain(site, &domain).is_some()) {
            return Err(AddHostError::Taken { host: site.clone() });
        }
        self.domains.insert(domain);
        Ok(())
    }

    /// Serves the current target of a reference under a host name.
    ///
    /// If the host is also a domain for subdomains, it keeps the gateway's own paths.
    ///
    /// # Errors
    ///
    /// The text isn't a valid host name, the name is already a site or subdomain, or the reference is reserved.
    pub fn add_site(&mut self, host: &str, reference: &str) -> Result<(), AddHostError> {
        let host = host_name(host)?;
        let label = Label::new(reference).ok().filter(|_| !reference.is_empty() && !reference.starts_with(RESERVED));
        let label = label.ok_or_else(|| AddHostError::Reference { reference: reference.to_owned() })?;
        if self.sites.contains_key(&host) || self.find(&host).is_some_and(|found| found != HostTarget::Domain) {
            return Err(AddHostError::Taken { host });
        }
        self.sites.insert(host, label);
        Ok(())
    }

    /// The host names of the sites, each with the name of its reference.
    pub fn sites(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sites.iter().map(|(host, reference)| (host.as_str(), reference.as_str()))
    }

    /// Removes all sites, and keeps the domains.
    pub fn clear_sites(&mut self) {
        self.sites.clear();
    }

    /// The reference of the site with this host name, which may also be a [`HostTarget::Domain`].
    pub(crate) fn site(&self, name: &str) -> Option<&Label> {
        self.sites.get(&name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase())
    }

    /// Looks up the content that a host name (without a port) selects; `None` if it selects none, so that the path
    /// gateway applies.
    pub(crate) fn find<'a>(&'a self, name: &'a str) -> Option<HostTarget<'a>> {
        let name = name.strip_suffix('.').unwrap_or(name);
        let lower = name.to_ascii_lowercase();
        if self.domains.contains(&lower) {
            return Some(HostTarget::Domain);
        }
        if let Some(reference) = self.sites.get(&lower) {
            return Some(HostTarget::Site(reference));
        }
        self.domains.iter().map(String::as_str).chain(["localhost"]).find_map(|domain| subdomain(name, domain))
    }
}

fn subdomain<'a>(name: &'a str, domain: &str) -> Option<HostTarget<'a>> {
    let (front, end) = name.split_at_checked(name.len().checked_sub(domain.len())?)?;
    // `root` may have several labels, so that `x.CID.ipfs.DOMAIN` matches too. Such a host must not become a path
    // gateway, whose pages could use the cookies of `CID.ipfs.DOMAIN`.
    let (root, namespace) = front.strip_suffix('.').filter(|_| end.eq_ignore_ascii_case(domain))?.rsplit_once('.')?;
    if namespace.eq_ignore_ascii_case("ipfs") {
        return Some(HostTarget::Subdomain { root });
    }
    namespace.eq_ignore_ascii_case("ipns").then_some(HostTarget::Mutable)
}

/// The name in lower case, without a dot at the end.
pub(crate) fn host_name(host: &str) -> Result<String, AddHostError> {
    let name = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_address = name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    if name.split('.').all(is_label) && !is_address { Ok(name) } else { Err(AddHostError::Name { host: host.into() }) }
}

/// The maximum length of a DNS label.
pub(crate) const LABEL_BYTES_MAX: usize = 63;

/// The prefix of reserved references, such as those that hold tokens.
const RESERVED: &str = ReservedReferenceKind::NAMESPACE;
