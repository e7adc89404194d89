//! Decides which addresses may be dialled. Origins and the addresses in the DHT come from untrusted parties.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

/// Allows dials only to public addresses and to the ranges that the operator lists in `swarm_allow`.
#[derive(Clone, Debug, Default)]
pub(crate) struct DialFilter {
    allowed: Vec<IpNet>,
}

impl DialFilter {
    /// Reads ranges such as `10.0.0.0/8`, and single addresses.
    pub(crate) fn new(ranges: &[String]) -> Result<Self, String> {
        let parse = |text: &String| {
            let range = text.trim().parse().or_else(|_| text.trim().parse::<IpAddr>().map(IpNet::from));
            range.map_err(|_| format!("{text:?} is not an address range, such as 10.0.0.0/8"))
        };
        Ok(Self { allowed: ranges.iter().map(parse).collect::<Result<_, _>>()? })
    }

    /// Whether `address` has an allowed IP address, or a host name. A host name is checked later, when it is resolved
    /// for a dial.
    pub(crate) fn may_allow(&self, address: &Multiaddr) -> bool {
        match address.iter().next() {
            Some(Protocol::Ip4(ip)) => self.allows(ip.into()),
            Some(Protocol::Ip6(ip)) => self.allows(ip.into()),
            host => host.is_some(),
        }
    }

    pub(crate) fn allows(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        // Always refuse the unspecified address, because dialling it reaches this machine.
        !ip.is_unspecified() && (is_public(ip) || self.allowed.iter().any(|range| range.contains(&ip)))
    }
}

fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !SPECIAL_V4.iter().any(|range| range.contains(&ip)),
        IpAddr::V6(ip) => GLOBAL_V6.contains(&ip) && !SPECIAL_V6.iter().any(|range| range.contains(&ip)),
    }
}

const fn v4(first: u8, second: u8, third: u8, bits: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(first, second, third, 0), bits)
}

const fn v6(first: u16, second: u16, bits: u8) -> Ipv6Net {
    Ipv6Net::new_assert(Ipv6Addr::new(first, second, 0, 0, 0, 0, 0, 0), bits)
}

/// The IPv4 ranges that aren't public: IANA's special-purpose ranges, multicast, and the reserved range above it.
const SPECIAL_V4: [Ipv4Net; 14] = [
    v4(0, 0, 0, 8),
    v4(10, 0, 0, 8),
    v4(100, 64, 0, 10),
    v4(127, 0, 0, 8),
    v4(169, 254, 0, 16),
    v4(172, 16, 0, 12),
    v4(192, 0, 0, 24),
    v4(192, 0, 2, 24),
    v4(192, 88, 99, 24),
    v4(192, 168, 0, 16),
    v4(198, 18, 0, 15),
    v4(198, 51, 100, 24),
    v4(203, 0, 113, 24),
    v4(224, 0, 0, 3),
];

/// The global unicast IPv6 range. Loopback, local, multicast and NAT64 addresses are outside it.
const GLOBAL_V6: Ipv6Net = v6(0x2000, 0, 3);

/// The ranges within `GLOBAL_V6` that aren't treated as public: Teredo and other protocol assignments, 6to4, and two
/// documentation ranges. Teredo and 6to4 tunnels can lead to private IPv4 addresses.
const SPECIAL_V6: [Ipv6Net; 4] = [v6(0x2001, 0, 23), v6(0x2002, 0, 16), v6(0x2001, 0xdb8, 32), v6(0x3fff, 0, 20)];
