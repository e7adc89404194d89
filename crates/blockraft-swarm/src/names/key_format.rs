//! The formats of private keys: libp2p's, and PEM.

use blockraft_input::text;
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::Invalid;
use libp2p::identity::Keypair;
use prost::Message;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use crate::address::ipns_name;

/// Returns the IPNS name of a private key, in base 36.
///
/// # Errors
///
/// The bytes aren't a key that [`Swarm::add_key`](blockraft_node::swarm::Swarm::add_key) accepts.
pub fn ipns_name_of(private_key: &[u8]) -> Result<String, SwarmError> {
    decode(private_key).map(|(key, _)| ipns_name(key.public().to_peer_id()))
}

/// Parses a private key in any supported format. Also returns it in the encoding of `ipfs key export`.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Keypair, Vec<u8>), SwarmError> {
    let usual = of_pem(bytes).or_else(|| of_protobuf(bytes));
    let key = usual.and_then(|usual| Some((Keypair::from_protobuf_encoding(&usual).ok()?, usual)));
    key.ok_or_else(|| Invalid.because(NO_KEY))
}

#[derive(Clone, PartialEq, Message)]
struct KeyEnvelope {
    #[prost(int32, required, tag = "1")]
    kind: i32,
    #[prost(bytes = "vec", required, tag = "2")]
    data: Vec<u8>,
}

fn of_protobuf(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut key = KeyEnvelope::decode(bytes).ok()?;
    // An older Ed25519 encoding repeats the public key at the end; drop the copy.
    if key.kind == KIND_ED25519 && key.data.get(32..64) == key.data.get(64..) {
        key.data.truncate(64);
    }
    Some(key.encode_to_vec())
}

fn of_pem(bytes: &[u8]) -> Option<Vec<u8>> {
    let text = text::decode(bytes).ok()?;
    let pem = PrivateKeyDer::from_pem_slice(text.trim_start().as_bytes()).ok()?;
    let der = pem.secret_der();
    let fields = field(der, SEQUENCE)?;
    let (algorithm, der) = match pem {
        PrivateKeyDer::Pkcs1(_) => (RSA, der),
        PrivateKeyDer::Sec1(_) => (field(fields, PARAMETERS)?, der),
        _ => (field(fields, SEQUENCE)?, field(fields, OCTET_STRING)?),
    };
    let scalar = || field(field(der, SEQUENCE)?, OCTET_STRING);
    let (kind, data) = match algorithm.strip_prefix(ELLIPTIC_CURVE).unwrap_or(algorithm) {
        RSA => (KIND_RSA, der.to_vec()),
        ED25519 => {
            return Keypair::ed25519_from_bytes(field(der, OCTET_STRING)?.to_vec()).ok()?.to_protobuf_encoding().ok();
        }
        SECP256K1 => (KIND_SECP256K1, scalar()?.to_vec()),
        // Rebuild the key in SEC 1 form with the curve's OID included. Kubo requires the OID there, but PKCS #8 stores
        // it outside that structure.
        P256 => {
            (KIND_ECDSA, [&[SEQUENCE, 49, 2, 1, 1, OCTET_STRING, 32][..], scalar()?, &[PARAMETERS, 10], P256].concat())
        }
        _ => return None,
    };
    Some(KeyEnvelope { kind, data }.encode_to_vec())
}

/// The content of the first DER value with this tag.
fn field(mut values: &[u8], wanted: u8) -> Option<&[u8]> {
    loop {
        let (tag, length, rest) = match values {
            [tag, length @ 0..=0x7f, rest @ ..] | [tag, 0x81, length, rest @ ..] => (*tag, u16::from(*length), rest),
            [tag, 0x82, high, low, rest @ ..] => (*tag, u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        if tag == wanted {
            return Some(content);
        }
        values = rest;
    }
}

const NO_KEY: &str = "this is not a private key of type Ed25519, secp256k1, ECDSA P-256, or RSA with 2,048, 3,072 or 4,096 bits: \
    use the output of `ipfs key export`, or PEM without a password";

const KIND_RSA: i32 = 0;
const KIND_ED25519: i32 = 1;
const KIND_SECP256K1: i32 = 2;
const KIND_ECDSA: i32 = 3;

const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
const PARAMETERS: u8 = 0xa0;

/// The DER encoding of the RSA algorithm identifier: OID 1.2.840.113549.1.1.1, and NULL parameters.
const RSA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";
/// The DER encoding of the Ed25519 OID, 1.3.101.112.
const ED25519: &[u8] = b"\x06\x03\x2b\x65\x70";
/// The DER encoding of the elliptic curve key OID, 1.2.840.10045.2.1, which precedes the OID of the curve.
const ELLIPTIC_CURVE: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";
/// The DER encoding of the P-256 curve's OID, 1.2.840.10045.3.1.7.
const P256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
/// The DER encoding of the secp256k1 curve's OID, 1.3.132.0.10.
const SECP256K1: &[u8] = b"\x06\x05\x2b\x81\x04\x00\x0a";
