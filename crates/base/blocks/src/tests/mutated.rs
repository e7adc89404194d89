//! Mutated CIDs, multihashes and codec names.

use core::fmt::{Debug, Display};
use core::str::FromStr;

use blockraft_test_inputs::check_parser;
use multibase::Base;

use crate::{Cid, Codec, HashCode, Multihash};

#[test]
fn mutated_cid_texts_round_trip() {
    let multihash = Multihash::of(HashCode::Sha2_256, b"a");
    let v1 = Cid::v1(Codec::DAG_JSON, multihash).to_bytes();
    let bases = [Base::Base32Lower, Base::Base36Lower, Base::Base58Btc, Base::Base64Url, Base::Base16Upper];
    let mut samples = bases.map(|base| multibase::encode(base, &v1)).to_vec();
    samples.extend([Cid::v0(multihash).unwrap().to_string(), "f01550003616263".to_owned()]);
    check_parser(&samples, round_trips::<Cid>);
}

#[test]
fn mutated_multihashes_round_trip() {
    let multihashes = HashCode::ALL.map(|hash| Multihash::of(hash, b"a"));
    check_parser(&multihashes.map(|multihash| multihash.to_string()), round_trips::<Multihash>);
    check_parser(&multihashes.each_ref().map(Multihash::as_bytes), |bytes| {
        Multihash::from_bytes(bytes).inspect(|multihash| assert_eq!(multihash.as_bytes(), bytes)).is_ok()
    });
}

#[test]
fn mutated_names_of_codecs_and_hash_functions_round_trip() {
    check_parser(&["raw", "dag-cbor", "0x85", "0x7fffffffffffffff"], round_trips::<Codec>);
    check_parser(&HashCode::ALL.map(|hash| hash.to_string()), round_trips::<HashCode>);
}

fn round_trips<T: FromStr + Display + PartialEq + Debug>(bytes: &[u8]) -> bool {
    let Ok(value) = String::from_utf8_lossy(bytes).parse::<T>() else { return false };
    assert_eq!(value.to_string().parse().ok(), Some(value));
    true
}
