//! Closed networks.

use std::fs;

use blockraft_node::swarm::{SharingPolicy, SwarmConfig};
use libp2p::PeerId;
use multibase::Base;
use tempfile::NamedTempFile;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::neighbours::PeerCacheFile;
use crate::network_key::NetworkKey;
use crate::plan::ValidatedSwarmSettings;
use crate::tests::member::Member;

#[test]
fn a_key_file_is_read_as_it_was_saved_and_never_shown() {
    let read = |bytes: &[u8]| NetworkKey::read(saved(bytes).path());
    let key: Vec<u8> = (0..32).map(|index| 10 + 7 * index).collect();
    let digits = Base::Base16Lower.encode(&key);
    let base64 = Base::Base64Pad.encode(&key);
    let plain = format!("{HEADING}/base16/\n{digits}");
    let windows = format!("\u{feff}{plain}\n").replace('\n', " \r\n");
    let forms: [Vec<u8>; 7] = [
        plain.clone().into(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.into(),
        format!("{HEADING}/base16/\n{}00\n", digits.to_uppercase()).into(),
        format!("{HEADING}/base64/\n{base64}\n").into(),
        format!("{HEADING}/base64/\n{}", Base::Base64Pad.encode([&key[..], &[255; 32]].concat())).into(),
        [HEADING.as_bytes(), b"/bin/\r\n", &key, b"\n"].concat(),
    ];
    for form in forms {
        let key = read(&form).unwrap();
        assert_eq!(key.fingerprint(), FINGERPRINT_BY_KUBO);
        assert!(!format!("{key:?}").contains(&digits[..8]));
    }
    let short = &plain[..plain.len() - 1];
    for wrong in ["", &digits, short, &format!("{short}é"), &plain.replace("base16", "base32")] {
        let said = read(wrong.as_bytes()).unwrap_err();
        assert!(said.contains("three lines") && !said.contains(&digits[..8]), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_peers_with_the_same_key_connect() {
    let origin = closed("1").await;
    for unknown_peer in [closed("2").await, Member::sharing().await] {
        for (from, to) in [(&unknown_peer, &origin), (&origin, &unknown_peer)] {
            let error = from.swarm.connect(&to.address()).await.unwrap_err();
            assert!(error.message.contains("swarm_key_file"), "{error}");
        }
    }
    assert_eq!(origin.swarm.status().peers, 0);
    closed("1").await.fetch(&origin.leaf("for members").await, &[origin.address()]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_greets_without_the_key_and_waits_is_told_from_a_silent_one() {
    let member = closed("1").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("/ip4/127.0.0.1/tcp/{}/p2p/{}", listener.local_addr().unwrap().port(), PeerId::random());
    let (dialled, _open) = tokio::join!(member.swarm.connect(&address), async {
        let mut socket = listener.accept().await.unwrap().0;
        socket.write_all(b"\x13/multistream/1.0.0\n").await.unwrap();
        socket
    });
    assert!(dialled.unwrap_err().message.contains("swarm_key_file"));
}

#[test]
fn a_key_ends_the_dials_to_remembered_peers_of_the_open_network() {
    let dir = tempfile::tempdir().unwrap();
    let peer = format!("/dns/a.example/tcp/1/p2p/{}", PeerId::random());
    fs::write(dir.path().join("peers"), format!("/ipfs/kad/1.0.0 {peer}\n{peer}\n")).unwrap();
    let mut config = SwarmConfig::new("unused");
    let file = key_file("1");
    config.bootstrap = vec![peer];
    for (key_file, count) in [(None, 1), (Some(file.path().into()), 0)] {
        config.key_file = key_file;
        assert_eq!(PeerCacheFile::new(dir.path(), &ValidatedSwarmSettings::of(&config).unwrap()).read().len(), count);
    }
}

/// A sharing member whose key repeats one digit.
pub(super) async fn closed(digit: &str) -> Member {
    let file = key_file(digit);
    Member::new(|config| {
        config.share = SharingPolicy::All;
        config.key_file = Some(file.path().into());
    })
    .await
}

pub(super) fn key_file(digit: &str) -> NamedTempFile {
    saved(format!("{HEADING}/base16/\n{}", digit.repeat(64)).as_bytes())
}

fn saved(bytes: &[u8]) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    file
}

const HEADING: &str = "/key/swarm/psk/1.0.0/\n";

const FINGERPRINT_BY_KUBO: &str = "ecc5b5c7cda76655f3aef0633a0bd8dd";
