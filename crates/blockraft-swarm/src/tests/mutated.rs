//! Mutated messages, records, keys, addresses and files.

use core::time::Duration;
use std::os::unix::fs::FileExt;
use std::time::SystemTime;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_node::swarm::SwarmConfig;
use blockraft_test_inputs::check_parser;
use bytes::Bytes;
use futures::FutureExt;
use libp2p::PeerId;
use libp2p::identity::Keypair;
use prost::Message as _;

use crate::address::{AddressParts, PeerAddress, ipns_name, is_supported, parse_id};
use crate::bitswap::ledger::PeerWantLedger;
use crate::bitswap::message::{BitswapMessage, BlockPayload, BlockPresence, Wantlist, WantlistEntry};
use crate::dht::message::{self as dht, DhtResponse, PeerEntry};
use crate::dht::space::REPLICAS;
use crate::names::key_format::decode;
use crate::names::record::IpnsRecord;
use crate::names::resolver::chosen_link;
use crate::network_key::NetworkKey;
use crate::plan::ValidatedSwarmSettings;
use crate::position::{AnnounceRoundPosition, AnnounceRoundStage};
use crate::providers::Provider;
use crate::tests::records::OF_KUBO;
use crate::web_address::http_url;

fn key() -> Keypair {
    Keypair::from_protobuf_encoding(OF_KUBO[0].0).unwrap()
}

fn peer() -> PeerId {
    key().public().to_peer_id()
}

#[test]
fn mutated_bitswap_messages_are_read_as_prost_reads_them() {
    let block = Block::hash(HashCode::Sha2_256, "hello");
    let cid = block.cid(Codec::RAW);
    let name = Bytes::from(block.cid(Codec::RAW).to_bytes());
    let want =
        WantlistEntry { cid: name.clone(), priority: -1, cancels: false, wants_presence: true, wants_absence: true };
    let wantlist = Wantlist { entries: vec![want.clone(), WantlistEntry { cancels: true, ..want }], is_full: true };
    let blocks = Vec::from_iter(BlockPayload::of(&cid, block.bytes().clone()));
    let samples = [
        BitswapMessage { wantlist: Some(wantlist), ..BitswapMessage::default() }.encode_to_vec(),
        BitswapMessage { wantlist: None, blocks, presences: vec![BlockPresence { cid: name, is_absent: true }] }
            .encode_to_vec(),
        // Unknown fields of every wire type.
        b"\x28\x05\x12\x01a\x31\0\0\0\0\0\0\0\0\x3d\0\0\0\0\x43\x08\x01\x44".to_vec(),
    ];
    check_parser(&samples, |bytes| {
        let read = BitswapMessage::read(Bytes::copy_from_slice(bytes));
        if let Ok(expected) = BitswapMessage::decode(bytes) {
            assert_eq!(read, Some(expected));
        }
        let Some(message) = read else { return false };
        for payload in message.blocks {
            assert!(payload.hash_code().is_none() || payload.prefix.len() >= 3);
        }
        PeerWantLedger::default().update(message.wantlist.unwrap_or_default());
        true
    });
}

#[test]
fn mutated_dht_responses_name_few_peers_and_only_supported_addresses() {
    let named =
        |texts: &[&str]| PeerEntry::new(peer(), &Vec::from_iter(texts.iter().map(|text| text.parse().unwrap())));
    let mut closer = dht::DhtMessage::new(dht::GET_VALUE, b"key");
    closer.record = Some(dht::DhtRecord { key: b"key".to_vec(), value: b"value".to_vec() });
    closer.closer = vec![named(&["/ip4/192.0.2.1/tcp/4001", "/ip6/2001:db8::1/udp/1/quic-v1", "/dnsaddr/a.test"])];
    let mut providers = dht::DhtMessage::new(dht::GET_PROVIDERS, b"key");
    providers.providers = vec![named(&["/dns/a.test/tcp/443/tls/sni/b.test/ws", "/dns4/a.test/https/http-path/a%2Fb"])];
    check_parser(&[closer.framed(), providers.framed()], |mut bytes| {
        let Some(response) = DhtResponse::read(&mut bytes).now_or_never().unwrap() else { return false };
        assert!(response.closer.len().max(response.providers.len()) <= REPLICAS + 1);
        assert!(response.closer.iter().flat_map(|contact| &contact.addresses).all(is_supported));
        assert!(response.providers.iter().all(|provider| match provider {
            Provider::Peer(_, addresses) => addresses.iter().all(is_supported),
            Provider::Http(url) => matches!(url.scheme(), "http" | "https"),
        }));
        true
    });
}

#[test]
fn mutated_ipns_records_never_verify_with_other_content() {
    // With Ed25519 the name holds the key, and with RSA the record does.
    let samples = [OF_KUBO[0], OF_KUBO[1]].map(|(_, name, bytes)| {
        let name = parse_id(name.trim()).unwrap();
        (name, bytes, IpnsRecord::validate(name, bytes, SystemTime::UNIX_EPOCH).unwrap())
    });
    check_parser(&samples.each_ref().map(|(_, bytes, _)| bytes), |bytes| {
        let (name, _, original) = &samples[usize::from(bytes.len() > 600)];
        let record = IpnsRecord::validate(*name, bytes, SystemTime::UNIX_EPOCH);
        record.inspect(|record| assert_eq!(record, original)).is_some()
    });
}

/// Anyone can sign any data under a name of their own.
#[test]
fn mutated_ipns_data_with_a_valid_signature_is_refused_or_unexpired() {
    let sample = b"\xa5cTTL\x1b\0\0\0\x14\xf4\x6b\x04\0eValueN/ipfs/bafkqaaahSequence\x07\
        hValidityX\x1b2999-12-31T23:59:59.5+01:00lValidityType\0";
    let key = key();
    let name = peer();
    let now = SystemTime::now();
    check_parser(&[sample], |data| {
        let mut bytes = Vec::new();
        prost::encoding::bytes::encode(8, &key.sign(&[b"ipns-signature:", data].concat()).unwrap(), &mut bytes);
        prost::encoding::bytes::encode(9, &data.to_vec(), &mut bytes);
        let Some(record) = IpnsRecord::validate(name, &bytes, now) else { return false };
        assert!(now < record.end && record.ttl_left() <= record.ttl);
        true
    });
}

#[test]
fn mutated_private_keys_are_stored_in_a_form_that_reads_back() {
    let pems = [include_str!("kubo/ed25519.pem"), include_str!("kubo/secp256k1.pem"), include_str!("kubo/ecdsa.pem")];
    let samples = [OF_KUBO[0].0, OF_KUBO[2].0, OF_KUBO[3].0].into_iter().chain(pems.map(str::as_bytes));
    check_parser(&Vec::from_iter(samples), |bytes| {
        let Ok((key, stored)) = decode(bytes) else { return false };
        assert!(stored == bytes || decode(&stored).unwrap().0.public() == key.public());
        true
    });
}

#[test]
fn mutated_swarm_key_files_are_read_only_with_their_heading() {
    let digits = [("base16", "0F".repeat(32)), ("base64", format!("{}=", "A".repeat(43))), ("bin", "k".repeat(32))];
    let file = tempfile::NamedTempFile::new().unwrap();
    check_parser(&digits.map(|(base, key)| format!("/key/swarm/psk/1.0.0/\r\n/{base}/\n{key}\n")), |bytes| {
        file.as_file().write_all_at(bytes, 0).and_then(|()| file.as_file().set_len(bytes.len() as u64)).unwrap();
        let is_key = NetworkKey::read(file.path()).is_ok();
        let text: String = String::from_utf8_lossy(bytes).split_whitespace().collect();
        assert!(!is_key || bytes.len() > 32 && text.replace('\u{feff}', "").starts_with("/key/swarm/psk/1.0.0/"));
        is_key
    });
}

#[test]
fn mutated_peer_addresses_survive_printing_and_put_only_a_host_into_requests() {
    let samples = [
        format!(" /ip4/192.0.2.1/tcp/4001/ipfs/{}/", peer()),
        format!("/ip6/2001:db8::1/tcp/443/tls/sni/a.test/ws/p2p/{}", ipns_name(peer())),
        format!("/dns4/a.test/tcp/443/wss/p2p/{}", peer()),
        format!("/dnsaddr/a.test/p2p/{}", peer()),
        format!("/onion3/{}:80/udp/1/quic-v1/p2p-circuit/p2p/{}", "a".repeat(56), peer()),
    ];
    check_parser(&samples, |bytes| {
        let Ok(parsed) = PeerAddress::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(PeerAddress::parse(&parsed.to_string()).as_ref(), Ok(&parsed));
        if let Some(socket) = parsed.address.as_ref().and_then(|address| AddressParts::of(address)?.websocket) {
            assert!(socket.authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte)));
        }
        true
    });
}

#[test]
fn mutated_http_addresses_give_a_url_without_user_or_query() {
    let samples = [
        format!("/ip6/2001:db8::1/tcp/8080/http/p2p/{}", peer()),
        "/dns/a.test/https/http-path/a%2Fb%3Fc".to_owned(),
        "/ip4/192.0.2.1/tcp/443/tls/sni/a.test/http/".to_owned(),
    ];
    check_parser(&samples, |bytes| {
        let Some(url) = http_url(&String::from_utf8_lossy(bytes)) else { return false };
        assert!(matches!(url.scheme(), "http" | "https") && url.username().is_empty() && url.path().ends_with('/'));
        assert_eq!(url.query().or(url.fragment()), None);
        true
    });
}

#[test]
fn mutated_dnslinks_are_chosen_in_any_order() {
    check_parser(&["/ipfs/bafkqaaa/a\n/ipns/b.test.", "bafkqaaa\n/other", &format!("/ipns/{}/a", peer())], |bytes| {
        let mut links = Vec::from_iter(String::from_utf8_lossy(bytes).lines().map(str::to_owned));
        let chosen = chosen_link(&links);
        links.reverse();
        assert_eq!(chosen_link(&links), chosen);
        chosen.inspect(|path| assert!(path.starts_with("/ipfs/") || path.starts_with("/ipns/"))).is_some()
    });
}

#[test]
fn mutated_swarm_settings_give_usable_addresses_or_name_the_setting() {
    let sample = format!(
        "[::]:4002\n/dns/a.test/tcp/443/tls/http\n/ip4/10.0.0.1/tcp/1/p2p/{}\n/dnsaddr/a.test\n10.0.0.0/8\n\
         https://me:secret@a.test/ipfs/\nhttp://a.test/routing/v1\n/own/kad/1.0.0",
        peer()
    );
    check_parser(&[sample], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let mut config = SwarmConfig::new("swarm");
        let mut lines = text.lines().map(str::to_owned);
        let SwarmConfig { listen, addresses, peers, bootstrap, allow, gateways, routers, dht, .. } = &mut config;
        for list in [listen, addresses, peers, bootstrap, allow, gateways, routers] {
            list.extend(lines.next());
        }
        *dht = lines.next().unwrap_or_default();
        let Ok(plan) =
            ValidatedSwarmSettings::of(&config).inspect_err(|error| assert!(error.starts_with("swarm_"), "{error}"))
        else {
            return false;
        };
        assert!(plan.listen.iter().chain(&plan.addresses).all(is_supported));
        assert!(plan.gateways.iter().chain(&plan.routers).all(|url| url.as_str().ends_with('/')));
        true
    });
}

#[test]
fn mutated_announcement_positions_only_grow_older() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let now = Duration::from_secs(100);
    let stage = AnnounceRoundStage::Root(*Block::hash(HashCode::Sha2_256, "a").multihash());
    let sample = AnnounceRoundPosition {
        terms: "t".to_owned(),
        clock: Duration::from_secs(7),
        stage,
        ..AnnounceRoundPosition::default()
    };
    check_parser(&[serde_json::to_vec(&sample).unwrap()], |bytes| {
        file.as_file().write_all_at(bytes, 0).and_then(|()| file.as_file().set_len(bytes.len() as u64)).unwrap();
        let Some(mut position) = AnnounceRoundPosition::read(file.path(), "t", now) else { return false };
        let age = position.age;
        position.grow_older(now, now);
        assert!(age <= position.age && position.terms == "t");
        true
    });
}
