//! The settings files that give the nodes of a new cluster HTTP ports on loopback.

use std::fs;
use std::ops::RangeInclusive;

use blockraft_server::init::InitializedCluster;
use clap::{Args, value_parser};

use crate::exit::CommandError;

/// The options that choose the HTTP ports.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PortArguments {
    /// The port of node 1 for the RPC and the console; the other nodes use the following ports [default: 5001]
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    pub(crate) api_port: Option<u16>,
    /// The port of node 1 for the gateway; the other nodes use the following ports [default: 8080]
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    pub(crate) gateway_port: Option<u16>,
}

/// The HTTP ports of a new cluster: an API port and a different gateway port for each node.
#[derive(Debug)]
pub(crate) struct HttpPorts {
    api: RangeInclusive<u16>,
    gateway: RangeInclusive<u16>,
}

impl HttpPorts {
    pub(crate) fn new(arguments: PortArguments, nodes: usize) -> Result<Self, CommandError> {
        let api = successive("--api-port", arguments.api_port.unwrap_or(API_PORT), nodes)?;
        let gateway = successive("--gateway-port", arguments.gateway_port.unwrap_or(GATEWAY_PORT), nodes)?;
        if api.clone().any(|port| gateway.contains(&port)) {
            return Err(CommandError::usage(format!("--api-port and --gateway-port must be at least {nodes} apart")));
        }
        Ok(Self { api, gateway })
    }

    /// Writes `blockraft.toml` into the data directory of each node.
    pub(crate) fn write(self, formed: &InitializedCluster) -> Result<(), CommandError> {
        formed.members.iter().zip(self.api.zip(self.gateway)).try_for_each(|(member, (api, gateway))| {
            let path = member.data_dir.join("blockraft.toml");
            let written = fs::write(&path, settings(api, gateway));
            written.map_err(|error| CommandError::failed(format_args!("writing {}", path.display()), &error))
        })
    }
}

/// Returns one port per node, counting up from `first`, which the user gave with the option `flag`.
pub(crate) fn successive(flag: &str, first: u16, nodes: usize) -> Result<RangeInclusive<u16>, CommandError> {
    let last = u16::try_from((usize::from(first) + nodes).saturating_sub(1));
    last.map(|last| first..=last)
        .map_err(|_| CommandError::usage(format!("{flag} is too high to give each member a port")))
}

fn settings(api: u16, gateway: u16) -> String {
    format!(
        r#"# The settings of this node. Restart the node after a change.
# `blockraft config show --data DIR` lists all settings, and `blockraft config check --data DIR` validates them.

# Kubo's RPC, the Pinning Service API, the console and metrics. They need no token until you create the first one.
http_api = "127.0.0.1:{api}"

# The gateway, which serves /ipfs/CID and web sites.
http_gateway = "127.0.0.1:{gateway}"

# An address that other machines can reach needs a TLS certificate:
# http_certificate = "fullchain.pem"
# http_key = "privkey.pem"
"#
    )
}

pub(crate) const API_PORT: u16 = 5001;
pub(crate) const GATEWAY_PORT: u16 = 8080;
