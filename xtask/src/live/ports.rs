//! Loopback ports that stay free before a server starts, and while it is down.
//!
//! A process reserves a block of ports by binding the first one until it exits, and hands out each of the others once.
//! The blocks lie below the ephemeral range, so neither another test nor a client's socket can take such a port.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};

/// Addresses with consecutive ports, for UDP and TCP.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>> {
    static RESERVED: Mutex<(Vec<UdpSocket>, Range<u16>)> = Mutex::new((Vec::new(), 0..0));
    ensure!(count < BLOCK.into(), "can't reserve {count} consecutive ports");
    let (guards, unused) = &mut *RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    if unused.len() < count {
        let (guard, ports) = reserve_block().context("no block of loopback ports is free")?;
        guards.push(guard);
        *unused = ports;
    }
    Ok(unused.take(count).map(loopback).collect())
}

pub fn free_address() -> Result<SocketAddr> {
    Ok(free_addresses(1)?[0])
}

/// Whether both UDP and TCP can bind `port` now.
pub fn is_free(port: u16) -> bool {
    UdpSocket::bind(loopback(port)).is_ok() && TcpListener::bind(loopback(port)).is_ok()
}

fn reserve_block() -> Option<(UdpSocket, Range<u16>)> {
    let ephemeral = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let end = ephemeral.split_whitespace().next().and_then(|port| port.parse().ok());
    let end = end.filter(|end| (PORTS.start + 32 * BLOCK..PORTS.end).contains(end)).unwrap_or(PORTS.end);
    let blocks = (PORTS.start..end - BLOCK).step_by(BLOCK.into());
    // Each process begins elsewhere, because the nodes of the previous one may still be dialling its ports.
    blocks.clone().cycle().skip(std::process::id() as usize % blocks.len()).take(blocks.len()).find_map(|first| {
        let guard = UdpSocket::bind(loopback(first)).ok()?;
        let ports = first + 1..first + BLOCK;
        ports.clone().all(is_free).then_some((guard, ports))
    })
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Above well-known services, and below the default ephemeral range of Linux.
pub const PORTS: Range<u16> = 10_000..32_768;
const BLOCK: u16 = 64;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{free_addresses, reserve_block};

    #[test]
    fn no_port_is_handed_out_twice_or_reserved_again() {
        let ports: BTreeSet<_> = (0..200).flat_map(|_| free_addresses(3).unwrap()).map(|at| at.port()).collect();
        assert_eq!(ports.len(), 600);
        assert_eq!(ports.range(reserve_block().unwrap().1).count(), 0);
    }
}
