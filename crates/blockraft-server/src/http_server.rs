//! Starts a node's HTTP server from the settings, and reloads its certificate when the files change.

use core::time::Duration;
use std::collections::BTreeMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, bail};
use blockraft_http::{ActiveDenylist, ConnectionDrain, HttpConfig, Server, TlsCertificate, VirtualHosts};
use blockraft_input::text;
use blockraft_node::Node;
use blockraft_transport_quic::pki::files::read_secret;
use blockraft_types::NodeId;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::settings::ServiceSettings;
use crate::side_threads::BackgroundRuntime;

/// The running HTTP server. It has its own threads only if it listens on an address.
pub(crate) struct HttpService {
    pub(crate) api: Option<SocketAddr>,
    pub(crate) gateway: Option<SocketAddr>,
    pub(crate) threads: Option<BackgroundRuntime>,
    pub(crate) drain: ConnectionDrain,
    /// The members' names that the console shows.
    pub(crate) names: watch::Sender<BTreeMap<NodeId, String>>,
}

/// Starts the HTTP server on the configured addresses or, with `at_kubo_addresses`, on those of Kubo's default
/// addresses that are free.
pub(crate) async fn start(
    node: &Node,
    services: &ServiceSettings,
    denylist: ActiveDenylist,
    hosts: watch::Receiver<Arc<VirtualHosts>>,
    at_kubo_addresses: bool,
) -> Result<HttpService, anyhow::Error> {
    let (server, certificate) = match at_kubo_addresses {
        true => (bind_free(node, KUBO_ADDRESSES, without_addresses(services), &denylist).await?, None),
        false => bind(node, services, denylist).await?,
    };
    server.follow_hosts(hosts);
    let names = server.member_names();
    let drain = server.drain();
    let api = server.api_address();
    let gateway = server.gateway_address();
    let serving = node.task_watch().endless("http", server.run());
    if api.or(gateway).is_none() {
        // Run the server even without listeners: other members may still advertise this node's gateway from an earlier
        // start, and the server corrects that. The task ends with the node.
        tokio::spawn(serving);
        return Ok(HttpService { api, gateway, threads: None, drain, names });
    }
    let threads = BackgroundRuntime::run(serving).context("starting the threads for HTTP")?;
    if let Some(certificate) = certificate {
        threads.handle().spawn(node.task_watch().endless("http certificate", certificate.keep()));
    }
    Ok(HttpService { api, gateway, threads: Some(threads), drain, names })
}

/// Validates the HTTP settings, and the certificate and key files that they refer to.
pub(crate) fn check_settings(services: &ServiceSettings) -> Result<(), anyhow::Error> {
    check(services, HttpsCertificate::of(services)?.is_some())
}

/// Binds the configured HTTP API and gateway addresses.
async fn bind(
    node: &Node,
    services: &ServiceSettings,
    denylist: ActiveDenylist,
) -> Result<(Server, Option<HttpsCertificate>), anyhow::Error> {
    let mut config = without_addresses(services);
    let certificate = HttpsCertificate::of(services)?;
    config.api = services.http_api;
    config.gateway = services.http_gateway;
    config.tls = certificate.as_ref().map(|certificate| certificate.tls.clone());
    let server = Server::bind_sharing(node.clone(), config, denylist).await;
    let server = server.context("listening for HTTP, as the settings http_api and http_gateway say")?;
    for (api, address) in [("api", server.api_address()), ("gateway", server.gateway_address())] {
        if let Some(address) = address {
            info!(api, %address, "serving_http");
            if services.http_insecure && !address.ip().is_loopback() {
                let advice = "no request needs a token, even with a certificate, until http_insecure is false";
                warn!(api, %address, advice, "http_open_to_everybody");
            }
        }
    }
    Ok((server, certificate))
}

/// Builds the HTTP configuration from the settings, except for the addresses and the certificate.
fn without_addresses(services: &ServiceSettings) -> HttpConfig {
    let mut config = HttpConfig::new(services.http_kubo_version.as_deref().unwrap_or(KUBO_VERSION));
    config.release_for_kubo = services.http_kubo_version.is_none().then(|| VERSION_FOR_KUBO.to_owned());
    config.public_reads = services.http_public_reads;
    config.insecure = services.http_insecure;
    config.public_shared = services.http_public_shared;
    config.allow_plaintext = services.http_allow_plaintext;
    config.tokens_on_loopback = services.http_tokens_on_loopback;
    config.trusted_proxies.clone_from(&services.http_trusted_proxies);
    config.idle_timeout = services.http_idle_timeout.unwrap_or(config.idle_timeout);
    config.hosts = services.http_hosts.clone();
    config.cors = services.http_cors;
    config.add_defaults = services.http_add_defaults;
    config.api_origins.clone_from(&services.http_api_origins);
    config.gateway_url.clone_from(&services.http_gateway_url);
    config
}

/// The listening addresses of the HTTP API and the gateway.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HttpAddresses {
    pub(crate) api: SocketAddr,
    pub(crate) gateway: SocketAddr,
}

async fn bind_free(
    node: &Node,
    HttpAddresses { api, gateway }: HttpAddresses,
    mut config: HttpConfig,
    denylist: &ActiveDenylist,
) -> Result<Server, anyhow::Error> {
    let mut server = Server::bind_sharing(node.clone(), config.clone(), denylist.clone()).await?;
    let mut failure = None;
    for choice in [(Some(api), Some(gateway)), (Some(api), None), (None, Some(gateway))] {
        (config.api, config.gateway) = choice;
        match Server::bind_sharing(node.clone(), config.clone(), denylist.clone()).await {
            Ok(bound) => {
                server = bound;
                break;
            }
            Err(error) => failure = Some(error),
        }
    }
    for (wanted, bound) in [(api, server.api_address()), (gateway, server.gateway_address())] {
        match bound {
            Some(address) => info!(%address, "serving_http"),
            None => warn!(address = %wanted, error = failure.as_ref().map(display), "http_address_taken"),
        }
    }
    Ok(server)
}

fn check(services: &ServiceSettings, has_certificate: bool) -> Result<(), anyhow::Error> {
    if let Some(address) = services.http_api.filter(|api| api.port() != 0 && services.http_gateway == Some(*api)) {
        bail!("http_api and http_gateway are both {address}: give each a port of its own");
    }
    let is_for_others = |address: &&SocketAddr| !address.ip().is_loopback();
    let for_others = [&services.http_api, &services.http_gateway].into_iter().flatten().find(is_for_others);
    if let Some(address) = for_others
        && !has_certificate
        && !services.http_allow_plaintext
        && !services.http_insecure
    {
        bail!(
            "other machines can reach {address}: set http_certificate = \"FILE\" and http_key = \"FILE\", \
             or http_allow_plaintext = true if tokens may cross that network unencrypted, \
             or http_insecure = true if everybody there may read, write and delete"
        );
    }
    Ok(())
}

/// The certificate for HTTPS, with its files.
#[derive(Debug)]
struct HttpsCertificate {
    files: CertificateFiles,
    shown: CertificatePem,
    tls: TlsCertificate,
}

#[derive(Clone, Debug)]
struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
}

/// Certificate and key as PEM.
#[derive(PartialEq, Eq)]
struct CertificatePem {
    certificate: String,
    key: String,
}

impl HttpsCertificate {
    fn of(services: &ServiceSettings) -> Result<Option<Self>, anyhow::Error> {
        let files = match (&services.http_certificate, &services.http_key) {
            (Some(certificate), Some(key)) => CertificateFiles { certificate: certificate.clone(), key: key.clone() },
            (None, None) => return Ok(None),
            _ => bail!("http_certificate and http_key must be set together"),
        };
        let shown = files.read()?;
        let tls = TlsCertificate::new(&shown.certificate, &shown.key);
        let tls = tls.context("reading http_certificate and http_key")?;
        Ok(Some(Self { files, shown, tls }))
    }

    /// Reloads the certificate when its files change, until the node stops.
    async fn keep(mut self) {
        let mut failures = 0_u64;
        loop {
            sleep(LOOK_INTERVAL).await;
            let files = self.files.clone();
            let Ok(found) = spawn_blocking(move || files.read()).await else { return };
            match found.and_then(|found| self.show(found)) {
                Ok(()) => failures = 0,
                Err(error) => {
                    failures += 1;
                    // Warn only at the second failure in a row. The certificate file and the key file are rarely
                    // replaced at the same moment, so the first failure may be only a temporary mismatch.
                    if failures == 2 {
                        warn!(error = format!("{error:#}"), "new_http_certificate_unusable");
                    }
                }
            }
        }
    }

    fn show(&mut self, found: CertificatePem) -> Result<(), anyhow::Error> {
        if found != self.shown {
            self.tls.renew(&found.certificate, &found.key)?;
            self.shown = found;
            info!("http_certificate_renewed");
        }
        Ok(())
    }
}

impl CertificateFiles {
    fn read(&self) -> Result<CertificatePem, anyhow::Error> {
        let certificate = File::open(&self.certificate).and_then(|file| text::read(file, text::BYTES_MAX));
        let certificate = certificate.with_context(|| format!("reading {}", self.certificate.display()))?;
        Ok(CertificatePem { certificate, key: read_secret(&self.key).context("reading http_key")? })
    }
}

/// Omits the private key.
impl core::fmt::Debug for CertificatePem {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("CertificatePem").finish_non_exhaustive()
    }
}

/// Kubo's default API and gateway addresses, which IPFS clients try first.
pub(crate) const KUBO_ADDRESSES: HttpAddresses = HttpAddresses {
    api: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5001),
    gateway: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080),
};

/// How often the HTTPS certificate and key files are checked for changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The version of Kubo that is reported to IPFS clients by default. Some clients check it: `ipfshttpclient` accepts
/// 0.4.23 to 0.8.0.
const KUBO_VERSION: &str = "0.7.0";

/// The version that is reported to Kubo's own CLI. To servers older than 0.23, that CLI sends line breaks in file names
/// unescaped.
const VERSION_FOR_KUBO: &str = "0.40.1";

#[cfg(test)]
mod tests;
