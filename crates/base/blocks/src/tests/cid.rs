use proptest::prelude::*;

use crate::cid::{CID_BYTES_MAX, CidVersion, INLINE_BYTES_MAX, ParseCidError};
#[cfg(mutations)]
use crate::mutations;
use crate::{Block, BlockLimits, Cid, CidTarget, Codec, HashCode, Multihash};

fn parse(text: &str) -> Result<Cid, ParseCidError> {
    text.parse()
}

#[test]
fn the_empty_unixfs_directory_has_one_name_in_both_versions() {
    let v0 = parse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn").unwrap();
    let v1 = parse("bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354").unwrap();
    assert_eq!((v0.version(), v1.version()), (CidVersion::V0, CidVersion::V1));
    assert_eq!(v0.multihash(), v1.multihash());
    assert_eq!((v0.codec(), v1.codec()), (Codec::DAG_PB, Codec::DAG_PB));
    assert_eq!(
        Block::hash(HashCode::Sha2_256, [0x0a, 0x02, 0x08, 0x01].as_slice()).multihash(),
        v0.multihash().unwrap()
    );
    assert_eq!(v0.to_string(), "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn");
}

#[test]
fn one_cid_in_other_bases_is_the_same_cid() {
    let cid = parse("bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e").unwrap();
    for base in
        [multibase::Base::Base58Btc, multibase::Base::Base36Lower, multibase::Base::Base64Url, multibase::Base::Base2]
    {
        assert_eq!(parse(&multibase::encode(base, cid.to_bytes())), Ok(cid.clone()));
    }
}

#[test]
fn paths_padding_and_prefixed_v0_are_not_cids() {
    let v0 = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn";
    assert!(parse(&format!("/ipfs/{v0}")).is_err());
    assert_eq!(parse(&format!("z{v0}")), Err(ParseCidError::PrefixedV0));
    assert!(parse(&format!("{v0} ")).is_err());
    assert!(parse("").is_err());
    assert!(parse("b").is_err());
    assert_eq!(parse(&"b".repeat(1 << 20)), Err(ParseCidError::TooLong));
}

#[test]
fn a_v0_is_always_sha2_256() {
    assert!(Cid::v0(Multihash::of(HashCode::Blake3, b"")).is_err());
    let blake = Multihash::of(HashCode::Blake3, b"");
    assert_eq!(Cid::from_bytes(blake.as_bytes()), Err(ParseCidError::Version { version: 0x1e }));
}

#[test]
fn bytes_behind_a_cid_are_refused() {
    for cid in [
        Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, b"x")),
        Cid::v0(Multihash::of(HashCode::Sha2_256, b"x")).unwrap(),
    ] {
        let mut bytes = cid.to_bytes();
        assert_eq!(Cid::from_bytes(&bytes), Ok(cid));
        bytes.push(0);
        assert!(Cid::from_bytes(&bytes).is_err());
    }
}

#[test]
fn an_identity_cid_of_at_most_128_bytes_is_its_own_data() {
    for length in [0, 1, INLINE_BYTES_MAX] {
        let mut bytes = vec![1, 0x55, 0];
        bytes
            .extend_from_slice(unsigned_varint::encode::u64(length as u64, &mut unsigned_varint::encode::u64_buffer()));
        bytes.extend(std::iter::repeat_n(7, length));
        let cid = Cid::from_bytes(&bytes).unwrap();
        assert_eq!(cid.target(), &CidTarget::Inline(vec![7; length].into()));
        assert_eq!((cid.multihash(), cid.to_bytes()), (None, bytes));
        assert!(Block::for_cid(&cid, vec![7; length]).is_ok());
        assert!(Block::for_cid(&cid, vec![8; length + 1]).is_err());
    }
    let mut bytes = vec![1, 0x55, 0, 0x81, 0x01];
    bytes.extend([7; 129]);
    assert_eq!(Cid::from_bytes(&bytes), Err(ParseCidError::Inline { bytes: 129 }));
    assert_eq!(Cid::from_bytes(&[1, 0x55, 0, 5, 1, 2]), Err(ParseCidError::Inline { bytes: 5 }));
    assert_eq!(Cid::from_bytes(&[1; CID_BYTES_MAX + 1]), Err(ParseCidError::TooLong));
}

#[test]
fn a_block_under_another_cid_is_refused() {
    let cid = Block::hash(HashCode::Sha2_256, "one").cid(Codec::RAW);
    assert!(Block::for_cid(&cid, "two").is_err());
    assert_eq!(Block::for_cid(&cid, "one").unwrap().cid(Codec::RAW), cid);
}

#[test]
fn a_number_of_ten_bytes_is_refused() {
    let block = Block::hash(HashCode::Sha2_256, "x");
    assert!(Cid::from_bytes(&block.cid(Codec((1 << 63) - 1)).to_bytes()).is_ok());
    assert_eq!(Cid::from_bytes(&block.cid(Codec(1 << 63)).to_bytes()), Err(ParseCidError::Varint));
    // Ten bytes, with the highest bits beyond 64.
    let overflowing = [1, 128, 226, 207, 244, 204, 159, 194, 255, 229, 10];
    assert_eq!(Cid::from_bytes(&[&overflowing, block.multihash().as_bytes()].concat()), Err(ParseCidError::Varint));
}

#[test]
fn codecs_are_read_as_they_are_printed() {
    for codec in [Codec::RAW, Codec::DAG_PB, Codec::DAG_CBOR, Codec::DAG_JSON, Codec::CBOR, Codec::JSON, Codec(0x1234)]
    {
        assert_eq!(codec.to_string().parse(), Ok(codec));
    }
    for refused in ["", "0x", "0x+1", "0x8000000000000000", "blob"] {
        assert!(refused.parse::<Codec>().is_err());
    }
}

#[test]
fn a_limit_binds_at_its_last_byte() {
    let limits = BlockLimits::default();
    assert!(limits.check(0).is_ok());
    assert!(limits.check(2 << 20).is_ok());
    assert!(limits.check((2 << 20) + 1).is_err());
    assert!(BlockLimits::new(0).is_err());
    assert!(BlockLimits::new(64 << 20).is_ok());
    assert!(BlockLimits::new((64 << 20) + 1).is_err());
}

proptest! {
    #[test]
    fn any_bytes_are_the_only_spelling_of_a_cid_or_refused(bytes in near_cids()) {
        if let Ok(cid) = Cid::from_bytes(&bytes) {
            prop_assert_eq!(cid.to_bytes(), bytes.clone());
            prop_assert_eq!(parse(&cid.to_string()), Ok(cid.clone()));
            // The cid crate holds digests of at most 64 bytes unless told otherwise.
            let oracle = ::cid::CidGeneric::<128>::try_from(&bytes[..]).unwrap();
            prop_assert_eq!(oracle.to_bytes(), bytes);
            prop_assert_eq!(oracle.to_string(), cid.to_string());
        }
    }

    #[test]
    fn any_text_is_a_cid_or_refused(text in "[ -~]{0,80}") {
        if let Ok(cid) = parse(&text) {
            prop_assert_eq!(parse(&cid.to_string()), Ok(cid));
        }
    }
}

/// CIDs, damaged CIDs and other bytes.
fn near_cids() -> impl Strategy<Value = Vec<u8>> {
    let valid = (0..HashCode::ALL.len(), any::<u64>(), any::<[u8; 8]>()).prop_map(|(hash, codec, seed)| {
        Cid::v1(Codec(codec >> (codec % 60)), Multihash::of(HashCode::ALL[hash], &seed)).to_bytes()
    });
    let damaged =
        (valid, any::<prop::sample::Index>(), any::<u8>(), 0..3).prop_map(|(mut bytes, position, byte, kind)| {
            let position = position.index(bytes.len());
            match kind {
                0 => {}
                1 => bytes[position] = byte,
                _ => bytes.insert(position, byte),
            }
            bytes
        });
    prop_oneof![damaged, prop::collection::vec(any::<u8>(), 0..300)]
}

/// A control: the test above must notice a CIDv0 that leads elsewhere than its CIDv1.
#[cfg(mutations)]
#[test]
fn cids_that_lead_elsewhere_by_their_version_are_noticed() {
    mutations::choose(Some("V0LeadsElsewhere"));
    let noticed = std::panic::catch_unwind(the_empty_unixfs_directory_has_one_name_in_both_versions);
    mutations::choose(None);
    assert!(noticed.is_err());
}
