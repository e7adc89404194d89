//! The manual's setup for several nodes. Only its addresses and paths are changed.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::{signal, wait};
use xtask::process;
use xtask::workspace::Workspace;

use crate::clients::nginx::{self, MANUAL, MANUAL_API, Manual, fence};

/// The manual's page, and the directory with the certificate.
pub(crate) struct Recipe {
    page: String,
    location: String,
    directory: PathBuf,
}

/// A load balancer that the manual describes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Proxy {
    Nginx,
    Haproxy,
}

impl Recipe {
    /// Reads the page, and creates its certificate in `directory`.
    pub(crate) fn prepare(workspace: &Workspace, directory: &Path) -> Result<Self> {
        let page = fs::read_to_string(workspace.root().join(MANUAL)).with_context(|| format!("can't read {MANUAL}"))?;
        let openssl = fence(&page, "## 1. Install a certificate", "sh")?;
        process::capture(Command::new("sh").current_dir(directory).args(["-c", openssl]))?;
        Ok(Self { page, location: Manual::read(workspace)?.location, directory: directory.to_owned() })
    }

    /// A member's settings. It listens on all addresses, because a loopback listener has no TLS, and requires a token.
    pub(crate) fn settings(&self, api: SocketAddr, gateway: SocketAddr) -> Result<String> {
        let text =
            [fence(&self.page, "## 2. Configure", "toml")?, fence(&self.page, "## Several nodes", "toml")?].concat();
        let text = replace(&text, ":5001\"", &format!(":{}\"", api.port()))?;
        let text = replace(&text, ":8443\"", &format!(":{}\"", gateway.port()))?;
        let text = replace(&text, "10.0.0.9", "127.0.0.1")?;
        replace(&text, "/etc/blockraft/tls", &self.directory.to_string_lossy())
    }

    /// Starts a proxy that passes requests from `address` to `nodes`. Its files are in the new `directory`.
    pub(crate) fn start(
        &self,
        proxy: Proxy,
        program: &Path,
        directory: &Path,
        address: SocketAddr,
        nodes: &[SocketAddr],
    ) -> Result<Daemon> {
        fs::create_dir(directory).with_context(|| format!("can't create {}", directory.display()))?;
        let trusting = |text: &str| replace(text, TRUSTED, &self.directory.join("fullchain.pem").to_string_lossy());
        match proxy {
            Proxy::Nginx => {
                let upstream = with_nodes(fence(&self.page, "### With nginx", "nginx")?, nodes)?;
                let pass = trusting(fence(&self.page, "replace its `proxy_pass` line", "nginx")?)?;
                let location = replace(&self.location, &format!("proxy_pass {MANUAL_API};"), &pass)?;
                nginx::start(program, directory, &upstream, &[address], &[location])
            }
            Proxy::Haproxy => {
                let backend = trusting(&with_nodes(fence(&self.page, "### With HAProxy", "haproxy")?, nodes)?)?;
                let frontend = format!(
                    "global\n maxconn 200\nfrontend clients\n bind {address}\n mode http\n timeout client 1m\n \
                     default_backend blockraft\n"
                );
                fs::write(directory.join("haproxy.cfg"), frontend + &backend).context("can't write haproxy.cfg")?;
                let mut command = signal::bound_to_parent(program);
                command.current_dir(directory).args(["-db", "-f", "haproxy.cfg"]);
                let haproxy = Daemon::start(&mut command, directory.join("haproxy.log"))?;
                wait::for_listener(TIMEOUT, address).map(|()| haproxy)
            }
        }
    }
}

impl Proxy {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Nginx => "nginx",
            Self::Haproxy => "haproxy",
        }
    }
}

fn with_nodes(text: &str, nodes: &[SocketAddr]) -> Result<String> {
    nodes.iter().enumerate().try_fold(text.to_owned(), |text, (index, node)| {
        replace(&text, &format!("db-{}.example:5001", index + 1), &node.to_string())
    })
}

/// Fails if the manual has changed, so that no address or path of its examples is ever used.
fn replace(text: &str, example: &str, actual: &str) -> Result<String> {
    ensure!(text.contains(example), "{MANUAL} no longer has {example} in:{text}");
    Ok(text.replace(example, actual))
}

const TRUSTED: &str = "/etc/ssl/blockraft.pem";
const TIMEOUT: Duration = Duration::from_secs(30);
