//! The fields of etcd's responses that the load generator reads.

use bytes::Bytes;
use prost::Message;

#[derive(Message)]
pub(crate) struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    pub(crate) pairs: Vec<KeyValue>,
}

#[derive(Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) value: Bytes,
}

#[derive(Message)]
pub(crate) struct DeleteRangeResponse {
    #[prost(int64, tag = "2")]
    pub(crate) deleted: i64,
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::{DeleteRangeResponse, RangeResponse};

    #[test]
    fn the_fields_have_the_numbers_of_etcd() {
        // A header, and a pair with a key and a value.
        let range = [0x0a, 2, 0x08, 7, 0x12, 6, 0x0a, 1, b'k', 0x2a, 1, 9];
        assert_eq!(RangeResponse::decode(&range[..]).unwrap().pairs[0].value[..], [9]);
        assert!(RangeResponse::decode(&range[..11]).is_err());
        assert_eq!(DeleteRangeResponse::decode(&[0x0a, 0, 0x10, 0xac, 0x02][..]).unwrap().deleted, 300);
    }
}
