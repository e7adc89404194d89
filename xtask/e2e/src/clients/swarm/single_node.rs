//! A cluster of one node that listens for peers, and may dial loopback.

use std::path::Path;

use anyhow::Result;
use xtask::live::members::Members;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::fixture::LOOPBACK;
use crate::clients::swarm::peer::address_of;
use crate::clients::swarm::plan::Plan;

#[derive(Debug)]
pub(crate) struct SingleNode {
    pub(crate) members: Members,
    pub(crate) rpc: Rpc,
    /// The address for peers, with the peer id.
    pub(crate) address: String,
}

impl SingleNode {
    pub(crate) fn start(plan: &Plan<'_>, dir: &Path, settings: &str) -> Result<Self> {
        let members = Members::open_each(plan.programs, dir, 1, |listen| {
            format!("swarm_listen = \"{listen}\"\nswarm_allow = \"{LOOPBACK}\"\n{settings}")
        })?;
        let rpc = Rpc(members.api_address(0)?);
        Ok(Self { members, rpc, address: address_of(rpc)? })
    }
}
