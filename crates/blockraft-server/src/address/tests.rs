//! Tests of valid and invalid addresses.

use super::{AddressError, is_dialable, listening_for, parse, parse_listen};

fn read(text: &str) -> String {
    parse(text).unwrap().to_string()
}

#[test]
fn names_and_ip_addresses_are_taken_as_they_are() {
    for address in ["node-1.example:4001", "10.0.0.1:4001", "[::1]:4001", "[2001:db8::7]:65535", "db_1:1"] {
        assert_eq!(read(address), address);
    }
    assert_eq!(read(" 10.0.0.1:4001\n"), "10.0.0.1:4001");
    assert_eq!(read("localhost:4001"), "127.0.0.1:4001", "on some machines the name leads to two addresses");
}

#[test]
fn an_invalid_address_gets_a_hint_on_what_to_type() {
    let said = |text| parse(text).unwrap_err().to_string();
    for text in
        ["", "10.0.0.1", "node-1", "node-1:", "node-1:0", "node-1:65536", "node 1:4001", "[::1]", "http://a:4001"]
    {
        assert!(said(text).contains("node-1.example:4001, 10.0.0.1:4001 or [::1]:4001"), "{text}");
    }
    for text in ["::1:4001", "2001:db8::7:4001", "::1", "fe80::1"] {
        assert!(said(text).contains("[::1]:4001"), "{text}: {}", said(text));
        assert!(matches!(parse(text), Err(AddressError::NoBrackets)), "{text}");
    }
    for text in ["10.0.0.256:4001", "10.0.1:4001", "1000:4001"] {
        assert!(said(text).contains("four numbers"), "{text}");
    }
}

#[test]
fn a_name_to_listen_at_is_looked_up_now() {
    // The standard library doesn't parse this form, so the resolver handles the address like a host name.
    assert_eq!(parse_listen("0x7f.1:4001").unwrap(), ([127, 0, 0, 1], 4001).into());
    assert_eq!(parse_listen("[::1]:0").unwrap().to_string(), "[::1]:0");
    let error = parse_listen("no..such.host:4001").unwrap_err();
    assert!(error.to_string().contains("no..such.host:4001 resolves to no IP address"), "{error}");
}

#[test]
fn a_node_with_a_name_listens_everywhere_and_others_where_they_are_reached() {
    assert_eq!(listening_for(&parse("node-1:4001").unwrap()).to_string(), "0.0.0.0:4001");
    assert_eq!(listening_for(&parse("[::1]:4001").unwrap()).to_string(), "[::1]:4001");
}

#[test]
fn nobody_dials_all_addresses_or_many_hosts_or_no_port() {
    for (address, dialable) in [
        ("node-1:4001", true),
        ("[::1]:4001", true),
        ("0.0.0.0:4001", false),
        ("[::]:4001", false),
        ("[::ffff:0.0.0.0]:4001", false),
        ("224.0.0.1:4001", false),
        ("10.0.0.1:0", false),
    ] {
        assert_eq!(is_dialable(&parse(address).unwrap()), dialable, "{address}");
    }
}
