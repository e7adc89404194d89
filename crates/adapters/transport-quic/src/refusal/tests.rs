use bytes::Bytes;
use quinn::{ConnectionClose, ConnectionError, TransportErrorCode};

use crate::refusal::ConnectionCloseReason;

#[test]
fn who_gives_a_handshake_up_is_at_no_fault_and_who_fails_it_is() {
    let closed = |error_code| {
        let close = ConnectionClose { error_code, frame_type: None, reason: Bytes::new() };
        ConnectionCloseReason::of_handshake(&ConnectionError::ConnectionClosed(close))
    };
    assert!(!closed(TransportErrorCode::APPLICATION_ERROR).is_fault());
    assert!(closed(TransportErrorCode::crypto(48)).is_fault(), "an unknown authority");
    assert!(ConnectionCloseReason::of_handshake(&ConnectionError::TimedOut).is_fault());
}

#[test]
fn each_reason_has_a_number_of_its_own_and_is_found_by_it() {
    for (at, (refusal, code, name)) in ConnectionCloseReason::TABLE.into_iter().enumerate() {
        assert_eq!(code as usize, at + 1, "numbers are never reused or skipped");
        assert_eq!((refusal.code(), refusal.name()), (code, name));
        assert_eq!(ConnectionCloseReason::from_code(u64::from(code)), Some(refusal));
    }
    let last = ConnectionCloseReason::TooOld;
    assert_eq!(ConnectionCloseReason::TABLE.len(), last as usize + 1, "a reason is missing in the table");
    assert_eq!(ConnectionCloseReason::from_code(0), None);
    assert_eq!(ConnectionCloseReason::from_code(u64::MAX), None);
}
