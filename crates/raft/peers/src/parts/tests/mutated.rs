//! Mutated parts of a frame.

use blockraft_test_inputs::check_parser;

use super::{HEADER, SENDER, pair, take};
use crate::parts::{HEADER_BYTES, MessagePartHeader, MessagePartKind};

#[tokio::test(start_paused = true)]
async fn mutated_parts_complete_only_a_frame_of_the_announced_length() {
    let [_sender, receiver] = pair();
    let last = MessagePartHeader { offset: 1, ..HEADER };
    let receipt = MessagePartHeader { kind: MessagePartKind::Receipt, ..HEADER };
    check_parser(&[last.encode(b"bc"), HEADER.encode(b"abc"), receipt.encode(b"")], |part| {
        take(&receiver, SENDER, &HEADER.encode(b"a")).unwrap();
        let Some(arrival) = take(&receiver, SENDER, part) else { return false };
        if let Some(frame) = arrival.frame {
            let (header, bytes) = part.split_at(HEADER_BYTES);
            assert!(header.ends_with(&(frame.len() as u32).to_le_bytes()) && frame.ends_with(bytes));
        }
        true
    });
}
