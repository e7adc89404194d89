use std::collections::BTreeMap;

use super::{IDLE_BYTES_MAX, IdleBuffers, PooledBuffer, REUSED_BYTES_MIN};

#[test]
fn idle_buffers_are_used_again_by_transfers_of_their_length_and_are_bounded() {
    let mut idle = IdleBuffers { by_capacity: BTreeMap::new(), capacity: 0 };
    idle.give_back(vec![7; 1_000_000]);
    assert_eq!(idle.take(1_000_001), None, "it is too small");
    assert_eq!(idle.take(500_000), None, "half of it would be wasted");
    let buffer = idle.take(900_000).unwrap();
    assert!(buffer.is_empty() && buffer.capacity() >= 900_000);
    assert_eq!((idle.take(900_000), idle.capacity), (None, 0));
    for _ in 0..100 {
        idle.give_back(Vec::with_capacity(1 << 20));
    }
    assert_eq!(idle.capacity, IDLE_BYTES_MAX);
}

#[test]
fn bytes_outlive_the_buffer_and_are_those_that_were_written() {
    for length in [1, REUSED_BYTES_MIN - 1, REUSED_BYTES_MIN, 300_000] {
        for seed in [1, 2] {
            let mut buffer = PooledBuffer::for_bytes(length);
            assert_eq!(buffer.len(), 0);
            buffer.extend(&vec![seed; length]);
            let bytes = buffer.freeze();
            let slice = bytes.slice(length / 2..);
            drop(bytes);
            assert!(slice.iter().all(|byte| *byte == seed) && slice.len() == length - length / 2);
        }
    }
}
