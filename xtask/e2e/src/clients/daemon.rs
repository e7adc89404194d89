//! A running Kubo: on loopback, with a new repository.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::daemon::Daemon;
use xtask::live::network::Network;
use xtask::live::wait;

use crate::clients::kubo::{Kubo, LACKING};

/// The daemon, killed when dropped.
#[derive(Debug)]
pub(crate) struct KuboDaemon {
    pub(crate) api: SocketAddr,
    pub(crate) gateway: SocketAddr,
    pub(crate) server: Daemon,
}

impl KuboDaemon {
    /// Creates `repository`, and waits until an offline daemon listens at ports of the system's choice.
    pub(crate) fn start(repository: &Path) -> Result<Self> {
        let kubo = Kubo::prepare(repository)?.context(LACKING)?;
        let server = kubo.serve(Network::Loopback, (Ipv4Addr::LOCALHOST, 0).into())?;
        Self::listening(server, repository)
    }

    /// Waits until the daemon of `repository` listens.
    pub(crate) fn listening(server: Daemon, repository: &Path) -> Result<Self> {
        // Kubo writes an address into each of these files, with the port at the end.
        let address = |file: &str| {
            let port =
                fs::read_to_string(repository.join(file)).ok()?.trim().rsplit(['/', ':']).next()?.parse().ok()?;
            Some(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        };
        let (api, gateway) = wait::until(TIMEOUT, || address("api").zip(address("gateway"))).with_context(|| {
            format!("Kubo doesn't listen: {}", fs::read_to_string(repository.join("daemon.log")).unwrap_or_default())
        })?;
        Ok(Self { api, gateway, server })
    }
}

const TIMEOUT: Duration = Duration::from_secs(60);
