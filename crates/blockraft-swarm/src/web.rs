//! The swarm's HTTP client. Every host that isn't in the settings must pass the dial filter, including the targets of
//! redirects.
//!
//! Servers in `swarm_routers` and `swarm_gateways` may have any address, and use the system's resolver, `HTTP_PROXY`
//! and `HTTPS_PROXY`. Origins, providers and redirects to other servers are treated like peers, and never use a proxy.
//! HTTPS needs the system's CA certificates.
//!
//! A request follows up to four redirects, and a password in a URL is sent only to that URL's server. Kubo redirects
//! `localhost` to a subdomain, which counts as the same server. After status 429, or 503 with `Retry-After`, the server
//! gets no requests for that time: 5 s by default, and 5 minutes at most.

use core::time::Duration;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::SystemTime;

use libp2p::multiaddr::Protocol;
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{ACCEPT, CONTENT_TYPE, HOST, LOCATION, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode, Url};
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::dns::DnsResolver;
use crate::filter::DialFilter;
use crate::web_address::ip_of;

#[derive(Debug)]
pub(crate) struct WebClient {
    /// The resolver that applies the dial filter to untrusted URLs; `None` in a private network, where such URLs are
    /// refused.
    guard: Option<Arc<FilteringResolver>>,
    /// The HTTP clients, indexed by [`UrlProvenance`] and then by whether they use TLS. Plain HTTP has its own clients
    /// so that it works without the system's certificates.
    clients: [[OnceCell<Client>; 2]; 2],
    /// For each overloaded server, when it may be asked again, and the error to return until then. Configured URLs are
    /// tracked separately, since their credentials may exempt them from a limit that other requests hit.
    pauses: Mutex<HashMap<ServerKey, (Instant, String)>>,
}

type ServerKey = (UrlProvenance, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum UrlProvenance {
    Operator,
    /// A client, a router or a redirect supplied the URL.
    Untrusted,
}

impl WebClient {
    pub(crate) fn new(filter: Option<DialFilter>, dns: DnsResolver) -> Arc<Self> {
        let (clients, pauses) = Default::default();
        Arc::new(Self { guard: filter.map(|filter| Arc::new(FilteringResolver { filter, dns })), clients, pauses })
    }

    /// Checks that an HTTP client can be built for each configured URL. Fails if a URL needs CA certificates that the
    /// system lacks.
    pub(crate) async fn check(&self, urls: &[Url]) -> Result<(), String> {
        for url in urls {
            self.client(url, UrlProvenance::Operator).await.map_err(|reason| format!("{}: {reason}", name_of(url)))?;
        }
        Ok(())
    }

    /// Sends a GET that accepts the media type `media`, or, given a `body`, a PUT with that content type. An error is a
    /// short phrase about the server, and omits the URL.
    pub(crate) async fn request(
        &self,
        url: &str,
        named_by: UrlProvenance,
        media: &str,
        body: Option<&[u8]>,
    ) -> Result<Response, String> {
        let mut hop = RedirectHop { url: Url::parse(url).map_err(|error| error.to_string())?, named_by, host: None };
        for _ in 0..=REDIRECTS_MAX {
            let client = self.client(&hop.url, hop.named_by).await?;
            let server = (hop.named_by, name_of(&hop.url));
            if let Some((_, refusal)) = self.pauses.lock().get(&server).filter(|(end, _)| Instant::now() < *end) {
                return Err(refusal.clone());
            }
            let mut request = match body {
                Some(body) => client.put(hop.url.clone()).header(CONTENT_TYPE, media).body(body.to_vec()),
                None => client.get(hop.url.clone()).header(ACCEPT, media),
            };
            if let Some(host) = &hop.host {
                request = request.header(HOST, host);
            }
            let response = request.send().await.map_err(|error| reason(&error))?;
            self.note_overload(server, &response);
            if !matches!((response.status().as_u16(), body), (301 | 302 | 307 | 308, _) | (303, None)) {
                return Ok(response);
            }
            let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            hop = location.and_then(|location| hop.next(location)).ok_or("redirects to an address that isn't HTTP")?;
        }
        Err("redirects too often".to_owned())
    }

    fn note_overload(&self, server: ServerKey, response: &Response) {
        let Some(pause) = requested_pause(response) else { return };
        let mut pauses = self.pauses.lock();
        let now = Instant::now();
        pauses.retain(|_, (end, _)| now < *end);
        if pauses.len() < PAUSES_MAX || server.0 == UrlProvenance::Operator {
            let (end, _) = pauses.entry(server).or_insert_with(|| (now, refusal(response)));
            *end = (now + pause.min(PAUSE_MAX)).max(*end);
        }
    }

    async fn client(&self, url: &Url, named_by: UrlProvenance) -> Result<&Client, String> {
        let guard = match named_by {
            UrlProvenance::Operator => None,
            UrlProvenance::Untrusted => Some(self.guard.clone().ok_or(CLOSED)?),
        };
        // Filter a literal IP address here, because it never reaches the filtering resolver. `Url` has already
        // normalized it.
        if let (Some(guard), Some(ip)) = (&guard, ip_of(url)) {
            guard.allowed(vec![ip])?;
        }
        let has_tls = url.scheme() == "https";
        let build = move || {
            #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
            let _has_default_already = rustls::crypto::ring::default_provider().install_default();
            // Use HTTP/1 only: with HTTP/2, an unread CAR file would use up the flow control window that other requests
            // share.
            let mut client = Client::builder().http1_only().redirect(Policy::none()).user_agent(AGENT);
            client = client.connect_timeout(DIAL_TIME_MAX).pool_idle_timeout(IDLE_TIME_MAX);
            if let Some(guard) = guard {
                // Disable proxies, because a proxy would resolve the host name itself and so bypass the dial filter.
                client = client.no_proxy().dns_resolver(guard);
            }
            if has_tls { client } else { client.tls_certs_only([]) }.build().map_err(|error| reason(&error))
        };
        let built = || async { spawn_blocking(build).await.map_err(|error| error.to_string())? };
        self.clients[named_by as usize][usize::from(has_tls)].get_or_try_init(built).await
    }
}

/// Returns how long a 429 or 503 response asks this node to leave the server alone. With other statuses, such as a
/// gateway's 504, `Retry-After` applies only to one CID.
fn requested_pause(response: &Response) -> Option<Duration> {
    let named = || {
        let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
        let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
        text.parse().ok().map(Duration::from_secs).or_else(until_date)
    };
    match response.status() {
        StatusCode::TOO_MANY_REQUESTS => named().or(Some(DEFAULT_PAUSE)),
        StatusCode::SERVICE_UNAVAILABLE => named(),
        _ => None,
    }
}

/// One request in a chain of redirects.
struct RedirectHop {
    url: Url,
    named_by: UrlProvenance,
    /// The HTTP `Host` header, if it differs from the URL.
    host: Option<String>,
}

impl RedirectHop {
    fn next(&self, location: &str) -> Option<Self> {
        let next = self.url.join(location).ok().filter(|next| matches!(next.scheme(), "http" | "https"))?;
        // Kubo redirects `localhost` to a subdomain, which not every resolver can resolve. Keep connecting to
        // `localhost`, and change only the `Host` header.
        let is_subdomain = self.url.host_str() == Some("localhost")
            && next.host_str()?.ends_with(".localhost")
            && (next.scheme(), next.port()) == (self.url.scheme(), self.url.port());
        let host = if is_subdomain {
            Some(format!("{}:{}", next.host_str()?, next.port_or_known_default()?))
        } else if next.origin() == self.url.origin() {
            self.host.clone()
        } else {
            return Some(Self { url: next, named_by: UrlProvenance::Untrusted, host: None });
        };
        // The redirect stays on the same server, so reuse the current URL to keep its credentials.
        let mut url = self.url.clone();
        url.set_path(next.path());
        url.set_query(next.query());
        Some(Self { url, named_by: self.named_by, host })
    }
}

/// Resolves a name to the addresses that may be dialled, so that there is no second lookup between the check and the
/// dial.
#[derive(Clone, Debug)]
struct FilteringResolver {
    filter: DialFilter,
    dns: DnsResolver,
}

impl FilteringResolver {
    fn allowed(&self, mut ips: Vec<IpAddr>) -> Result<Vec<IpAddr>, &'static str> {
        let reason = if ips.is_empty() { "has no address in DNS" } else { FILTERED };
        ips.retain(|ip| self.filter.allows(*ip));
        if ips.is_empty() { Err(reason) } else { Ok(ips) }
    }
}

impl Resolve for FilteringResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.clone();
        Box::pin(async move {
            let ips = guard.allowed(guard.dns.ips(&Protocol::Dns(name.as_str().into())).await)?;
            Ok(Box::new(ips.into_iter().map(|ip| SocketAddr::new(ip, 0))) as Addrs)
        })
    }
}

/// The name of a server in reports, without a password or path.
pub(crate) fn name_of(url: &Url) -> String {
    url.origin().ascii_serialization()
}

pub(crate) fn has_media(response: &Response, media: &str) -> bool {
    let named = response.headers().get(CONTENT_TYPE).and_then(|named| named.to_str().ok()?.split(';').next());
    named.is_some_and(|named| named.trim().eq_ignore_ascii_case(media))
}

pub(crate) fn refusal(response: &Response) -> String {
    format!("responded with status {}", response.status())
}

pub(crate) fn reason(error: &reqwest::Error) -> String {
    let causes = core::iter::successors(Some(error as &dyn core::error::Error), |error| error.source());
    // Report the innermost cause, and never the outermost error, whose text contains the URL.
    causes.skip(1).last().filter(|_| !error.is_timeout()).map_or_else(|| SILENT.to_owned(), ToString::to_string)
}

pub(crate) const SILENT: &str = "sent no answer in time";

const FILTERED: &str = "leads to an address that isn't public: add its range to swarm_allow";

const CLOSED: &str = "leads out of the private network: add the server to swarm_gateways";

const AGENT: &str = concat!("blockraft/", env!("CARGO_PKG_VERSION"));

const REDIRECTS_MAX: usize = 4;

const DIAL_TIME_MAX: Duration = Duration::from_secs(20);

const IDLE_TIME_MAX: Duration = Duration::from_secs(10);

const DEFAULT_PAUSE: Duration = Duration::from_secs(5);

/// The maximum time that requests to an overloaded server are paused: half of the default fetch timeout.
const PAUSE_MAX: Duration = Duration::from_secs(300);

const PAUSES_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use reqwest::Url;

    use super::{RedirectHop, UrlProvenance};

    #[test]
    fn mutated_redirect_locations_pass_trust_and_password_only_to_the_same_server() {
        let url = Url::parse("http://me:secret@localhost:8080/ipfs/a").unwrap();
        let first = RedirectHop { url, named_by: UrlProvenance::Operator, host: None };
        check_parser(
            &["../b?c=d", "http://a.ipfs.localhost:8080/", "//user@[::1]:8080/", "https://a.test/"],
            |bytes| {
                let Some(next) = first.next(&String::from_utf8_lossy(bytes)) else { return false };
                let is_trusted = next.named_by == UrlProvenance::Operator || next.url.password() == Some("secret");
                assert!(matches!(next.url.scheme(), "http" | "https"));
                assert_eq!(is_trusted, next.url.origin() == first.url.origin());
                true
            },
        );
    }
}
