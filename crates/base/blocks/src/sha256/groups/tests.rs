use super::{ScalarHasher, SimdSupport, are_correct, in_lanes};
use crate::sha256::library::of;
use crate::sha256::of_many;

#[test]
fn the_lanes_of_this_processor_are_correct() {
    for lanes in SimdSupport::available() {
        assert!(are_correct(lanes.count(), |group| lanes.of_group(group)), "{lanes:?}");
        // A lane that is wrong for a single length, in groups of a single width, has to be noticed.
        for width in [lanes.count() / 2, lanes.count()] {
            let wrong = |group: &[&[u8]]| {
                let mut digests = lanes.of_group(group);
                digests
                    .iter_mut()
                    .zip(group)
                    .filter(|(_, message)| message.len() == 119 && group.len() == width)
                    .for_each(|(digest, _)| digest[31] ^= 1);
                digests
            };
            assert!(!are_correct(lanes.count(), wrong), "{width} of {lanes:?}");
            // A bug in the blocks that all messages share is detected too.
            let shares = |group: &[&[u8]]| group.len() == width && group.iter().all(|message| message.len() >= 128);
            let wrong = |group: &[&[u8]]| if shares(group) { vec![[0; 32]; width] } else { lanes.of_group(group) };
            assert!(!are_correct(lanes.count(), wrong), "{width} of {lanes:?}");
        }
    }
}

#[test]
fn each_lane_counts_for_itself_whatever_the_others_hold() {
    let bytes: Vec<u8> = (0..5_000_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    let lengths = (0..300).chain([4_999, 64, 63, 4_000, 4_032]);
    let messages: Vec<&[u8]> = lengths.map(|length| &bytes[bytes.len() - length..]).collect();
    let scalar: Vec<_> = messages.iter().map(|message| of(message)).collect();
    assert_eq!(of_many(&messages), scalar);
    for lanes in SimdSupport::available() {
        for single in [ScalarHasher::InSoftware, ScalarHasher::InHardware] {
            assert!(in_lanes(lanes, single, &messages) == scalar, "{lanes:?}, {single:?}");
        }
        for width in 1..=lanes.count() {
            let together: Vec<_> = messages.chunks(width).flat_map(|group| lanes.of_group(group)).collect();
            assert!(together == scalar, "{width} of {lanes:?}");
        }
    }
}

#[test]
fn beside_sha_instructions_only_well_filled_lanes_of_avx_512_pay() {
    let long: &[u8] = &[0; 4_096];
    let short: &[u8] = &[0; 64];
    for lanes in SimdSupport::available() {
        assert!(lanes.pays(&[long; 4], ScalarHasher::InSoftware) && !lanes.pays(&[long; 4], ScalarHasher::InHardware));
        assert_eq!(lanes.pays(&[long; 8], ScalarHasher::InHardware), matches!(lanes, SimdSupport::Avx512(_)));
        assert!(!lanes.pays(&[[long; 4], [short; 4]].concat(), ScalarHasher::InHardware));
    }
}
