//! Addresses for the members of a test's cluster.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::location::lasting_address;

/// Different loopback addresses, which no outgoing socket takes while their member is stopped.
pub(crate) fn member_addresses(count: usize) -> Vec<SocketAddr> {
    let mut addresses = BTreeSet::new();
    while addresses.len() < count {
        addresses.insert(lasting_address());
    }
    Vec::from_iter(addresses)
}
