//! IPNS records. Kubo 0.40.1 has written the keys, names and records in the directory `kubo`, for these tests alone.
//! OpenSSL has converted two of the keys to `secp256k1.pem` and `rsa-pkcs1.pem`.

use core::time::Duration;
use std::time::SystemTime;

use libp2p::identity::{KeyType, Keypair};

use crate::address::{PeerAddress, ipns_name, parse_id, parse_list};
use crate::names::key_format::{decode, ipns_name_of};
use crate::names::record::IpnsRecord;

pub(super) const OF_KUBO: [(&[u8], &str, &[u8]); 4] = [
    (include_bytes!("kubo/ed25519.key"), include_str!("kubo/ed25519.name"), include_bytes!("kubo/ed25519.record")),
    (include_bytes!("kubo/rsa.key"), include_str!("kubo/rsa.name"), include_bytes!("kubo/rsa.record")),
    (
        include_bytes!("kubo/secp256k1.key"),
        include_str!("kubo/secp256k1.name"),
        include_bytes!("kubo/secp256k1.record"),
    ),
    (include_bytes!("kubo/ecdsa.key"), include_str!("kubo/ecdsa.name"), include_bytes!("kubo/ecdsa.record")),
];

const NOW: SystemTime = SystemTime::UNIX_EPOCH;

#[test]
fn keys_and_records_of_kubo_are_read_and_signed_alike() {
    for (key, name, bytes) in OF_KUBO {
        let key = Keypair::from_protobuf_encoding(key).unwrap();
        let id = parse_id(name.trim()).unwrap();
        assert_eq!(ipns_name(key.public().to_peer_id()), name.trim());
        let record = IpnsRecord::validate(id, bytes, NOW).unwrap();
        assert_eq!((record.sequence, &*record.value, record.ttl), (7, "/ipfs/bafkqaaa", Duration::from_secs(90)));
        // Kubo's signatures are deterministic except with ECDSA.
        let signed = record.sign(&key).unwrap();
        assert!(key.key_type() == KeyType::Ecdsa || bytes == signed);
        assert_eq!(IpnsRecord::validate(id, &signed, NOW), Some(record));
    }
}

#[test]
fn a_key_has_the_same_name_in_every_format() {
    for (index, pem) in [
        (0, include_str!("kubo/ed25519.pem")),
        (1, include_str!("kubo/rsa.pem")),
        (1, include_str!("kubo/rsa-pkcs1.pem")),
        (2, include_str!("kubo/secp256k1.pem")),
        (3, include_str!("kubo/ecdsa.pem")),
    ] {
        let ((key, name, _), of_windows) = (OF_KUBO[index], format!("\u{feff}{}", pem.replace('\n', "\r\n")));
        assert_eq!(decode(key).unwrap().1, key);
        for bytes in [key, pem.as_bytes(), of_windows.as_bytes()] {
            assert_eq!(ipns_name_of(bytes).unwrap(), name.trim());
            assert!(ipns_name_of(&bytes[..bytes.len() / 2]).is_err());
        }
    }
    let key = OF_KUBO[0].0;
    let long = |last: &[u8]| decode(&[&[8, 1, 0x12, 96], &key[4..], last].concat());
    assert_eq!(long(&key[36..]).unwrap().1, key);
    assert!(long(&[0; 32]).is_err());
}

#[test]
fn no_ended_foreign_or_changed_record_is_taken() {
    for (index, (_, name, bytes)) in OF_KUBO.into_iter().enumerate() {
        let id = parse_id(name.trim()).unwrap();
        let record = IpnsRecord::validate(id, bytes, NOW).unwrap();
        assert_eq!(IpnsRecord::validate(id, bytes, record.end), None);
        assert_eq!(IpnsRecord::validate(id, OF_KUBO[index ^ 1].2, NOW), None);
        assert_eq!(IpnsRecord::validate(id, &[bytes, &[0x78, 0].repeat(6_000)].concat(), NOW), None, "too long");
        // The value stands in a field of version 1, and in the signed data.
        let values = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"bafkqaaa")).collect::<Vec<_>>();
        assert_eq!(values.len(), 2);
        for sources in [&values[..1], &values[1..], &values[..]] {
            let mut changed = bytes.to_vec();
            sources.iter().for_each(|at| changed[*at] ^= 1);
            assert_eq!(IpnsRecord::validate(id, &changed, NOW), None);
        }
    }
}

/// Decoding one of these texts would take many minutes.
#[test]
fn overlong_names_and_addresses_are_refused_before_decoding() {
    let long = "z".repeat(1 << 20);
    let name = OF_KUBO[0].1.trim();
    assert_eq!((parse_id(&long), parse_list(&format!("/p2p/{long}"))), (None, None));
    assert!(PeerAddress::parse(&format!("/dns/a.test/tcp/1/p2p/{long}")).is_err());
    assert_eq!(PeerAddress::parse(&format!("/p2p/{long}/p2p-circuit/p2p/{name}")).unwrap().address, None);
}
