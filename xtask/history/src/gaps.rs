//! Gaps in writes: long intervals between two acknowledgements, over all clients and per client.

use std::collections::BTreeMap;

/// An interval without an acknowledgement, in nanoseconds of the run's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The client without acknowledgements, or `None` for all clients.
    pub client: Option<u32>,
    /// The last acknowledgement before the gap.
    pub from_ns: u64,
    /// The first acknowledgement after the gap.
    pub to_ns: u64,
}

/// Finds gaps in a stream of acknowledgements.
#[derive(Clone, Debug, Default)]
pub struct Gaps {
    report_ns_min: u64,
    last: Option<u64>,
    last_of: BTreeMap<u32, u64>,
}

impl Gaps {
    /// Finds gaps of at least `report_ns_min`.
    #[must_use]
    pub fn of_at_least(report_ns_min: u64) -> Self {
        Self { report_ns_min, ..Self::default() }
    }

    /// Records an acknowledgement to `client`, and returns the gaps that end now.
    pub fn acknowledged(&mut self, client: u32, at_ns: u64) -> Vec<Gap> {
        let over_all = self.last.replace(at_ns);
        let of_client = self.last_of.insert(client, at_ns);
        [(None, over_all), (Some(client), of_client)]
            .into_iter()
            .filter_map(|(client, from)| Some(Gap { client, from_ns: from?, to_ns: at_ns }))
            .filter(|gap| gap.to_ns.saturating_sub(gap.from_ns) >= self.report_ns_min)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Gap, Gaps};

    #[test]
    fn the_gap_over_all_is_shorter_than_a_clients_own() {
        let mut gaps = Gaps::of_at_least(50);
        assert_eq!(gaps.acknowledged(1, 0), []);
        assert_eq!(gaps.acknowledged(2, 60), [Gap { client: None, from_ns: 0, to_ns: 60 }]);
        assert_eq!(gaps.acknowledged(1, 90), [Gap { client: Some(1), from_ns: 0, to_ns: 90 }]);
        assert_eq!(gaps.acknowledged(1, 100), []);
    }
}
