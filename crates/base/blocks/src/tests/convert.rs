use ::cid::CidGeneric;
use ::cid::multihash::Multihash as MultihashGeneric;
use multihash_codetable::{Code, MultihashDigest};

use crate::cid::{Cid, Codec, INLINE_BYTES_MAX, ParseCidError};
use crate::convert::DigestTooLong;
use crate::hash::HashCode;
use crate::multihash::{Multihash, ParseMultihashError};

fn raw(code: u64, digest_bytes: usize) -> CidGeneric<200> {
    CidGeneric::new_v1(0x55, MultihashGeneric::wrap(code, &vec![7; digest_bytes]).unwrap())
}

#[test]
fn every_hash_and_version_converts_to_what_the_libraries_compute() {
    for hash in HashCode::ALL {
        let ours = Multihash::of(hash, b"x");
        let theirs = Code::try_from(hash.code()).unwrap().digest(b"x");
        assert_eq!(MultihashGeneric::from(ours), theirs);
        assert_eq!(Multihash::try_from(theirs), Ok(ours));
        let v0 = Cid::v0(ours).ok().map(|cid| (cid, ::cid::Cid::new_v0(theirs).unwrap()));
        let v1 =
            [0x55, 0x70, (1 << 63) - 1].map(|codec| (Cid::v1(Codec(codec), ours), ::cid::Cid::new_v1(codec, theirs)));
        for (ours, theirs) in v1.into_iter().chain(v0) {
            assert_eq!(Cid::try_from(theirs).as_ref(), Ok(&ours));
            assert_eq!(::cid::Cid::try_from(ours), Ok(theirs));
        }
    }
}

#[test]
fn an_identity_cid_converts_if_the_target_is_large_enough() {
    for bytes in 0..=INLINE_BYTES_MAX {
        let ours = Cid::try_from(raw(0, bytes)).unwrap();
        assert_eq!(CidGeneric::<128>::try_from(&ours).unwrap().to_bytes(), raw(0, bytes).to_bytes());
        assert_eq!(::cid::Cid::try_from(&ours).err(), (bytes > 64).then_some(DigestTooLong { bytes, bytes_max: 64 }));
    }
    assert_eq!(Cid::try_from(raw(0, 129)), Err(ParseCidError::Inline { bytes: 129 }));
}

#[test]
fn conversions_refuse_what_parsing_refuses() {
    let sha1 = raw(0x11, 20);
    let shortened = raw(0x12, 20);
    assert!(matches!(Multihash::try_from(sha1.hash()), Err(ParseMultihashError::Unsupported(_))));
    assert!(matches!(Multihash::try_from(shortened.hash()), Err(ParseMultihashError::DigestLength { .. })));
    assert!(matches!(Cid::try_from(sha1), Err(ParseCidError::Multihash(_))));
    assert!(matches!(Cid::try_from(shortened), Err(ParseCidError::Multihash(_))));
    assert_eq!(Cid::try_from(CidGeneric::new_v1(u64::MAX, *raw(0x12, 32).hash())), Err(ParseCidError::Varint));
}
