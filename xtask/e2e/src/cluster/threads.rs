//! The threading model of each node.

use std::num::NonZeroU16;

/// The threads of the nodes at even and at odd indices: both models, unless a number is forced.
pub(crate) fn draw(seed: u64, forced: Option<NonZeroU16>) -> [u16; 2] {
    match forced {
        Some(threads) => [threads.get(); 2],
        // The seed's lowest bit alone chooses the old nodes of an upgrade.
        None if seed.count_ones().is_multiple_of(2) => [1, WORKERS],
        None => [WORKERS, 1],
    }
}

const WORKERS: u16 = 3;

#[cfg(test)]
mod tests {
    use std::num::NonZeroU16;

    use super::draw;

    #[test]
    fn the_seed_mixes_both_models_unless_a_model_is_forced() {
        assert_eq!([draw(2, None), draw(3, None)], [[3, 1], [1, 3]]);
        assert_eq!(draw(2, NonZeroU16::new(1)), [1, 1]);
    }
}
