//! An estimate of a duration, in ticks, from recent samples.

/// A duration estimate that rises immediately to any larger sample, and decays by an eighth with each smaller sample or
/// as time passes without samples. A timeout based on it is rarely too short, and a single outlier is eventually
/// forgotten.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct DecayingEstimate {
    ticks: u32,
}

impl DecayingEstimate {
    pub(crate) const fn ticks(self) -> u32 {
        self.ticks
    }

    pub(crate) fn observe(&mut self, ticks: u32) {
        self.decay();
        self.ticks = self.ticks.max(ticks);
    }

    /// Raises the estimate to `ticks` if that is larger, and never lowers it. The caller must call `decay`
    /// periodically.
    pub(crate) fn raise(&mut self, ticks: u32) {
        self.ticks = self.ticks.max(ticks);
    }

    pub(crate) const fn decay(&mut self) {
        self.ticks -= self.ticks.div_ceil(DECAY);
    }

    /// Returns a timeout of 1.5 times the estimate, in ticks.
    pub(crate) const fn timeout(self) -> u32 {
        self.ticks.saturating_add(self.ticks / 2)
    }
}

const DECAY: u32 = 8;

#[cfg(test)]
mod tests {
    use super::DecayingEstimate;

    #[test]
    fn a_slow_sample_counts_at_once_and_fades_with_fast_ones() {
        let mut estimate = DecayingEstimate::default();
        estimate.observe(40);
        assert_eq!(estimate.ticks(), 40);
        estimate.observe(0);
        assert_eq!(estimate.ticks(), 35);
        (0..40).for_each(|_| estimate.observe(3));
        assert_eq!(estimate.ticks(), 3);
        (0..40).for_each(|_| estimate.observe(0));
        assert_eq!(estimate.ticks(), 0);
    }
}
