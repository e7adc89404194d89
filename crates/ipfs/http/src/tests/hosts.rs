//! Host names in the configuration.

use crate::VirtualHosts;
use crate::hosts::AddHostError;

#[test]
fn only_a_plain_name_is_a_host() {
    let long = "a".repeat(64);
    for wrong in
        ["", "https://a.example", "a.example:80", "*.example", "a..example", "192.0.2.1", "::1", "ä.example", &long]
    {
        assert!(matches!(VirtualHosts::default().add_domain(wrong), Err(AddHostError::Name { .. })), "{wrong}");
        assert!(matches!(VirtualHosts::default().add_site(wrong, "www"), Err(AddHostError::Name { .. })), "{wrong}");
    }
}

#[test]
fn the_programs_own_references_are_no_sites() {
    for wrong in ["blockraft/token/ci", "blockraft/", "", &"a".repeat(256)] {
        assert!(
            matches!(VirtualHosts::default().add_site("a.example", wrong), Err(AddHostError::Reference { .. })),
            "{wrong}"
        );
    }
}

#[test]
fn a_host_has_one_meaning() {
    let mut hosts = VirtualHosts::default();
    hosts.add_domain("gateway.example").unwrap();
    hosts.add_site("www.gateway.example", "www").unwrap();
    hosts.add_site("a.ipfs.later.example", "www").unwrap();
    hosts.add_site("gateway.example", "front").unwrap();
    for taken in ["WWW.gateway.example.", "gateway.example", "a.ipfs.gateway.example", "a.ipfs.localhost"] {
        assert!(matches!(hosts.add_site(taken, "other"), Err(AddHostError::Taken { .. })), "{taken}");
    }
    assert!(matches!(hosts.add_domain("later.example"), Err(AddHostError::Taken { .. })));
    hosts.add_domain("www.gateway.example").unwrap();
}
