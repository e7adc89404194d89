//! Tests of the settings for the IPFS network.

use core::time::Duration;

use blockraft_node::swarm::{SharingPolicy, SwarmConfig};

use crate::settings::ServiceSettings;
use crate::settings::tests::load;

fn parse(text: &str) -> Result<ServiceSettings, String> {
    Ok(load(text, &[])?.services)
}

fn config(text: &str) -> Option<SwarmConfig> {
    parse(text).expect("sound").swarm.map(|settings| settings.config("swarm".into()))
}

#[test]
fn each_setting_reaches_the_configuration() {
    let text = "\u{feff}swarm_fetch = true\r\nswarm_fetch_timeout_seconds = 7\r\nswarm_gateways = ['g']\r\n\
        swarm_share = 'marked'\r\nswarm_announce = true\r\nswarm_announce_blocks = 0\r\nswarm_listen = 'l'\r\n\
        swarm_addresses = [' a ']\r\nswarm_peers = 'p, q r,'\r\nswarm_bootstrap = ['b', 'c']\r\nswarm_dht = 'lan'\r\n\
        swarm_allow = ['n']\r\nswarm_dnslink = true\r\nswarm_dns_server = '::1'\r\n";
    let all = config(text).expect("a swarm");
    assert!(all.fetch && all.announce && all.dnslink);
    assert_eq!((all.fetch_timeout, all.share, all.announce_blocks), (Duration::from_secs(7), SharingPolicy::Marked, 0));
    assert_eq!((all.dht.as_str(), all.dns_server), ("lan", "[::1]:53".parse().ok()));
    let lists = [all.gateways, all.listen, all.addresses, all.peers, all.bootstrap, all.allow];
    assert_eq!(lists.map(|list| list.join("|")), ["g", "l", "a", "p|q|r", "b|c", "n"]);

    let few = config("swarm_share = 'all'\nswarm_dns_server = '10.0.0.2:5353'").expect("a swarm");
    assert!(!few.fetch && !few.announce && !few.dnslink);
    assert_eq!(
        (few.fetch_timeout, few.share, few.announce_blocks),
        (Duration::from_secs(600), SharingPolicy::All, 100_000)
    );
    assert_eq!((few.dht.as_str(), few.dns_server), ("public", "10.0.0.2:5353".parse().ok()));
}

#[test]
fn routers_and_the_choice_of_peers_reach_the_configuration() {
    assert_eq!(config("swarm_routers = 'r, s'").expect("a swarm").routers, ["r", "s"]);
    assert!(config("swarm_fetch = true\nswarm_ask_connected = true").expect("a swarm").ask_connected);
    assert!(!config("swarm_fetch = true").expect("a swarm").ask_connected);
}

#[test]
fn the_key_file_is_relative_to_the_settings_and_a_key_in_its_place_is_not_shown() {
    let with = |value: &str| format!("swarm_fetch = true\nswarm_key_file = {value:?}");
    assert_eq!(config(&with("swarm.key")).expect("a swarm").key_file, Some(std::env::temp_dir().join("swarm.key")));
    let digits = "5e".repeat(32);
    for key in [format!("/key/swarm/psk/1.0.0/\n/base16/\n{digits}\n"), digits.clone()] {
        let said = parse(&with(&key)).expect_err("no path");
        assert!(said.contains("give its path") && !said.contains(&digits), "{said}");
    }
}

#[test]
fn a_swarm_exists_only_for_a_use() {
    for text in [
        "swarm_fetch = true",
        "swarm_share = 'all'",
        "swarm_listen = 'a'",
        "swarm_peers = 'a'",
        "swarm_bootstrap = 'a'",
        "swarm_dnslink = true",
    ] {
        assert!(config(text).is_some(), "{text}");
    }
    let off = "swarm_fetch = false\nswarm_share = 'off'\nswarm_announce = false\nswarm_dnslink = false\n\
        swarm_listen = 'off'\nswarm_peers = []\nswarm_bootstrap = ''\nswarm_gateways = []\nswarm_allow = []";
    assert!(config("").is_none() && config(off).is_none());
}

#[test]
fn a_wrong_value_is_refused_with_what_to_write() {
    for (key, value, advice) in [
        ("swarm_share", "true", "\"marked\", \"pinned\" or \"all\""),
        ("swarm_share", "'public'", "\"marked\", \"pinned\" or \"all\""),
        ("swarm_fetch", "'yes'", "true or false"),
        ("swarm_fetch_timeout_seconds", "0", "from 1 to"),
        ("swarm_fetch_timeout_seconds", "'10ms'", "whole number"),
        ("swarm_announce_blocks", "1000001", "0 to 1000000"),
        ("swarm_announce_blocks", "-1", "0 to 1000000"),
        ("swarm_listen", "4002", "a list"),
        ("swarm_peers", "['a', 1]", "a list"),
        ("swarm_allow", "['']", "a list"),
        ("swarm_dht", "true", "\"lan\""),
        ("swarm_dht", "'private'", "\"lan\""),
        ("swarm_dns_server", "'dns.example.org'", "IP address"),
        ("swarm_dns_server", "'10.0.0.2:0'", "IP address"),
    ] {
        let said = parse(&format!("{key} = {value}")).expect_err(value);
        assert!(said.contains(&format!("{key} must be")) && said.contains(advice), "{said}");
    }
    assert!(parse("swarm_fech = true").expect_err("no such setting").contains("mean swarm_fetch?"));
}

#[test]
fn a_setting_without_effect_names_the_one_that_it_needs() {
    for (text, needed) in [
        ("swarm_listen = 'a'\nswarm_gateways = 'g'", "swarm_fetch = true"),
        ("swarm_listen = 'a'\nswarm_fetch_timeout_seconds = 1", "swarm_fetch = true"),
        ("swarm_share = 'all'\nswarm_announce_blocks = 1", "swarm_announce = true"),
        ("swarm_fetch = true\nswarm_dht = 'public'", "swarm_bootstrap"),
        ("swarm_fetch = true\nswarm_addresses = 'a'", "swarm_listen"),
        ("swarm_announce = true", "swarm_share"),
        ("swarm_listen = 'a'\nswarm_ask_connected = true", "swarm_fetch = true"),
        ("swarm_key_file = 'k'", "swarm_listen"),
        ("swarm_allow = 'n'", "swarm_fetch"),
        ("swarm_dns_server = '10.0.0.2'", "swarm_dnslink"),
        ("swarm_fetch = false\nhttp_denylist = 'denied.txt'", "http_gateway"),
    ] {
        let said = parse(text).expect_err(text);
        assert!(said.contains(" needs ") && said.contains(needed), "{said}");
    }
}

#[test]
fn a_denylist_for_a_swarm_leaves_a_single_node_its_default_addresses() {
    let beside = parse("swarm_fetch = true\nhttp_denylist = 'denied.txt'").expect("sound");
    assert!(beside.http_denylist.is_some() && !beside.names_http);
}
