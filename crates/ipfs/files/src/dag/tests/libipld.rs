//! The same dag-cbor as `libipld`, from a file that `tests/clients/ipld/generate.py` wrote with it.

use serde_json::Value as Json;

use crate::dag::{dag_cbor, dag_json};

#[test]
fn random_values_have_the_same_bytes() {
    let fixtures: Vec<Json> = serde_json::from_str(include_str!("../../../golden/libipld.json")).unwrap();
    assert_eq!(fixtures.len(), 300);
    for fixture in fixtures {
        let json = fixture["json"].as_str().unwrap();
        let cbor = multibase::Base::Base16Lower.decode(fixture["cbor"].as_str().unwrap()).unwrap();
        let value = dag_json::decode(json.as_bytes()).unwrap();
        assert_eq!(dag_cbor::encode(&value).unwrap(), cbor, "{json}");
        assert_eq!(dag_cbor::decode(&cbor).unwrap(), value, "{json}");
    }
}
