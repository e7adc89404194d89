//! The network of a run: loopback, or hosts in network namespaces on a bridge.
//!
//! A run with hosts starts again inside private namespaces. So the machine's network stays untouched, and the hosts end
//! with the run.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::live::signal;
use crate::process;

/// Where servers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    Loopback,
    /// Three hosts for servers and one for clients.
    Hosts {
        mtu: u16,
    },
}

impl Network {
    /// Replaces this process by one with the same arguments in private namespaces. There, makes the hosts and returns.
    ///
    /// Downloads have to be done before.
    pub fn enter_hosts(mtu: u16) -> Result<Self> {
        let own = fs::read_link("/proc/self/ns/net").context(NEEDS)?;
        if std::env::var_os(OUTER_NAMESPACE).is_none_or(|outer| own == outer) {
            let is_root = fs::metadata("/proc/self")?.uid() == 0;
            let unshare = || {
                let mut unshare = Command::new("unshare");
                unshare.args(["--net", "--mount"]).args((!is_root).then_some("--map-root-user"));
                unshare
            };
            process::capture(unshare().args(["ip", "link"])).context(NEEDS)?;
            let mut again = unshare();
            again.arg(std::env::current_exe()?).args(std::env::args_os().skip(1)).env(OUTER_NAMESPACE, own);
            return Err(again.exec()).context(NEEDS);
        }
        process::capture(Command::new("sh").args(["-ec", HOSTS_SCRIPT]).env("MTU", mtu.to_string())).context(NEEDS)?;
        Ok(Self::Hosts { mtu })
    }

    /// Moves addresses on loopback to the hosts, in turn.
    pub fn spread(self, mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        if self != Self::Loopback {
            for (address, host) in addresses.iter_mut().zip((1..=3).cycle()) {
                address.set_ip(Ipv4Addr::new(10, 77, 0, host).into());
            }
        }
        addresses
    }

    /// A command on the host at `index`, [bound to its parent](signal::bound_to_parent).
    pub fn command(self, index: usize, program: &Path) -> Command {
        if self == Self::Loopback {
            return signal::bound_to_parent(program);
        }
        let mut command = signal::bound_to_parent(Path::new("nsenter"));
        command.arg(format!("--net=/run/netns/host{}", index % 3 + 1)).arg(program);
        command
    }

    /// The name in a description of the method.
    pub fn words(self) -> String {
        match self {
            Self::Loopback => "loopback".to_owned(),
            Self::Hosts { mtu } => format!("hosts of their own (network namespaces, MTU {mtu})"),
        }
    }
}

const HOSTS_SCRIPT: &str = "
mount -t tmpfs none /run
ip link set lo up
ip link add lan mtu $MTU up type bridge
ip address add 10.77.0.9/24 dev lan
for n in 1 2 3; do
    ip netns add host$n
    ip link add port$n mtu $MTU type veth peer name eth0 mtu $MTU netns host$n
    ip link set port$n master lan up
    nsenter --net=/run/netns/host$n sh -ec \"ip address add 10.77.0.$n/24 dev eth0; ip link set eth0 up; ip link set lo up\"
done";

/// The variable with the network namespace that the run has left.
const OUTER_NAMESPACE: &str = "XTASK_OUTER_NAMESPACE";

const NEEDS: &str = "--hosts needs Linux with iproute2 and util-linux, and either root or user namespaces";
