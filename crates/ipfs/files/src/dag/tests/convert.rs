//! Conversions, with `ipld-core` and `serde_ipld_dagcbor` as the oracle.

use ipld_core::cid::multihash::Multihash;
use ipld_core::cid::{Cid, CidGeneric};
use ipld_core::ipld::Ipld;
use proptest::prelude::*;

use super::values::values;
use crate::dag::convert::ConvertValueError;
use crate::dag::value::{DEPTH_MAX, Value};
use crate::dag::{dag_cbor, dag_json};

proptest! {
    #[test]
    fn a_conversion_gives_what_the_other_library_decodes(ours in values()) {
        let theirs = Ipld::try_from(&ours).unwrap();
        let block = serde_ipld_dagcbor::to_vec(&theirs).unwrap();
        prop_assert_eq!(&dag_cbor::decode(&block).unwrap(), &ours);
        let decoded: Ipld = serde_ipld_dagcbor::from_slice(&block).unwrap();
        prop_assert_eq!(Value::try_from(decoded).unwrap(), ours);
    }
}

#[test]
fn inline_and_foreign_links_convert_up_to_64_bytes() {
    // Identity, SHA-1, and sha2-256 of another length.
    for code in [0, 0x11, 0x12] {
        for bytes in [20, 64, 65] {
            let link = CidGeneric::<65>::new_v1(0x55, Multihash::wrap(code, &vec![7; bytes]).unwrap()).to_string();
            let ours = dag_json::decode(format!(r#"{{"/":"{link}"}}"#).as_bytes()).unwrap();
            if bytes == 65 {
                assert_eq!(Ipld::try_from(ours), Err(ConvertValueError::LinkTooLong { link }));
            } else {
                let theirs = Ipld::Link(link.parse().unwrap());
                assert_eq!(Ipld::try_from(&ours).unwrap(), theirs);
                assert_eq!(Value::try_from(theirs).unwrap(), ours);
            }
        }
    }
}

#[test]
fn a_link_that_breaks_the_specification_is_refused() {
    let link = Ipld::Link(Cid::new_v1(u64::MAX, Multihash::wrap(0x12, &[7; 32]).unwrap()));
    assert!(matches!(Value::try_from(link), Err(ConvertValueError::LinkRefused { .. })));
}

#[test]
fn conversions_go_as_deep_as_the_codecs() {
    let ours = dag_cbor::decode(&[vec![0x81; DEPTH_MAX], vec![0x01]].concat()).unwrap();
    let theirs = Ipld::try_from(&ours).unwrap();
    assert_eq!(Value::try_from(&theirs).unwrap(), ours);
    assert_eq!(Ipld::try_from(Value::List(vec![ours])), Err(ConvertValueError::TooDeep));
    assert_eq!(Value::try_from(Ipld::Map([(String::new(), theirs)].into())), Err(ConvertValueError::TooDeep));
}
