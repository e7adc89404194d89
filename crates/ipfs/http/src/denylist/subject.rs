//! The block, key or domain at the start of a denylist path, independent of its encoding.

use blockraft_blocks::{Cid, CidTarget, Codec, HashCode, Multihash};
use blockraft_files::dag::dag_jose;
use multibase::Base;
use unsigned_varint::encode;

pub(super) enum RuleSubject {
    /// The multihash and codec of a CID.
    Block(Vec<u8>, Codec),
    /// The multihash of an IPNS key.
    Key(Vec<u8>),
    /// A domain name, in lower case and without a final dot.
    Domain(String),
}

impl RuleSubject {
    pub(super) fn of_cid(cid: &Cid) -> Self {
        Self::Block(multihash_of(cid), cid.codec())
    }

    /// Accepts a key as a peer id or as a CID in any base. Anything else is a domain.
    pub(super) fn of_name(name: &str) -> Self {
        // Limit the length first, because base decoding takes quadratic time.
        let bytes = Some(name).filter(|name| name.len() <= KEY_TEXT_BYTES_MAX).and_then(|name| {
            if name.starts_with(['1', 'Q']) {
                Base::Base58Btc.decode(name).ok().map(|multihash| cid_bytes(LIBP2P_KEY, &multihash))
            } else {
                multibase::decode(name).ok().map(|(_, bytes)| bytes)
            }
        });
        match bytes.and_then(|bytes| Cid::from_bytes(&bytes).ok()) {
            Some(cid) => Self::Key(multihash_of(&cid)),
            None => Self::Domain(name.trim_end_matches('.').to_ascii_lowercase()),
        }
    }

    /// The key in the rule tables for `path` below this block, key or domain. Rules that the list gives as hashes don't
    /// use it.
    pub(super) fn hash(&self, path: &[u8]) -> Multihash {
        let (kind, bytes) = match self {
            Self::Block(multihash, _) => (0, multihash.as_slice()),
            Self::Key(multihash) => (1, multihash.as_slice()),
            Self::Domain(domain) => (2, domain.as_bytes()),
        };
        Multihash::of(HashCode::Sha2_256, &[&[kind][..], &bytes.len().to_le_bytes(), bytes, path].concat())
    }

    /// The texts whose hashes a list may use to denote a path.
    pub(super) fn hashed_texts(&self, path: &[u8]) -> Vec<Vec<u8>> {
        let cid = |codec, multihash: &[u8]| multibase::encode(Base::Base32Lower, cid_bytes(codec, multihash));
        // Legacy lists hash a CIDv1, including its codec, and always a slash after it. A CID with another codec
        // addresses the same bytes, so try several codecs.
        let (modern, legacy) = match self {
            Self::Block(multihash, own) => {
                let codecs = CODECS.into_iter().filter(|codec| codec != own).chain([*own]);
                (Base::Base58Btc.encode(multihash), codecs.map(|codec| cid(codec, multihash)).collect())
            }
            Self::Key(multihash) => (Base::Base58Btc.encode(multihash), vec![cid(LIBP2P_KEY, multihash)]),
            Self::Domain(domain) => (format!("/ipns/{domain}"), vec![domain.clone()]),
        };
        let slash: &[u8] = if path.is_empty() { b"" } else { b"/" };
        let legacy = legacy.iter().map(|start| [start.as_bytes(), b"/", path].concat());
        legacy.chain([[modern.as_bytes(), slash, path].concat()]).collect()
    }
}

/// Whether a CID names an empty block, file, directory or map. These occur in countless unrelated DAGs.
pub(super) fn is_empty_content(cid: &Cid) -> bool {
    let empty: [&[u8]; 5] = [b"", b"\x0a\x04\x08\x02\x18\x00", b"\x0a\x02\x08\x01", b"\xa0", b"{}"];
    empty.into_iter().any(|empty| match cid.target() {
        CidTarget::Stored(name) => name.names(empty),
        CidTarget::Inline(bytes) => **bytes == *empty,
    })
}

fn multihash_of(cid: &Cid) -> Vec<u8> {
    match cid.target() {
        CidTarget::Stored(name) => name.as_bytes().to_vec(),
        CidTarget::Inline(bytes) => [&[0][..], encode::usize(bytes.len(), &mut encode::usize_buffer()), bytes].concat(),
    }
}

fn cid_bytes(codec: Codec, multihash: &[u8]) -> Vec<u8> {
    [&[1][..], encode::u64(codec.0, &mut encode::u64_buffer()), multihash].concat()
}

/// The codecs that are tried when matching a block against legacy hashed rules.
const CODECS: [Codec; 7] =
    [Codec::RAW, Codec::DAG_PB, Codec::DAG_CBOR, Codec::DAG_JSON, dag_jose::CODEC, Codec::CBOR, Codec::JSON];

const LIBP2P_KEY: Codec = Codec(0x72);

/// The maximum length of an IPNS key as text. Enough for any key, even in base 2.
const KEY_TEXT_BYTES_MAX: usize = 1_024;
