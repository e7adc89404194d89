//! The moment when a pin was requested. `created` in the API.

use std::sync::atomic::{AtomicU64, Ordering};

use blockraft_catalog::PinId;
use blockraft_input::date;

/// Nanoseconds since 1970. The clock gives the milliseconds, and the pin's id the rest, so that pins are seldom equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PinCreationTime(pub(super) u64);

impl PinCreationTime {
    pub(crate) fn of(id: PinId, milliseconds: Option<u64>) -> Self {
        Self(id.moment(milliseconds))
    }

    /// Parses an RFC 3339 time.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        // Some clients don't escape the `+` in `+01:00`, and in a query it then decodes to a space.
        let moment = date::parse_rfc3339(&text.replace(' ', "+"))?;
        Some(Self(u64::try_from(moment.max(0)).unwrap_or(u64::MAX)))
    }

    /// The time in milliseconds, which is all the precision that a JavaScript client keeps.
    pub(crate) const fn millisecond(self) -> u64 {
        self.0 / 1_000_000
    }

    pub(crate) fn text(self) -> String {
        date::rfc3339(self.0.into()).unwrap_or_else(|| "1970-01-01T00:00:00Z".to_owned())
    }
}

/// The creation time for a new pin request: a millisecond that no other request in this process has, unless the clock
/// is far behind.
pub(crate) fn next(now: u64) -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let after = |last: u64| if (now..now.saturating_add(LEAD_MAX)).contains(&last) { last + 1 } else { now };
    LAST.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(after(last))).map_or(now, after)
}

/// The maximum number of milliseconds by which the creation time given to a pin request may be ahead of the clock.
const LEAD_MAX: u64 = 10_000;

#[cfg(test)]
mod tests {
    use blockraft_catalog::PinId;
    use blockraft_types::LogIndex;

    use super::PinCreationTime;

    #[test]
    fn moments_are_unique_and_survive_their_text() {
        let id = |entry, number| PinId { opened: LogIndex(entry), number };
        let moments = [
            PinCreationTime::of(id(7, 0), None),
            PinCreationTime::of(id(9, 1), None),
            PinCreationTime::of(id(3, 0), Some(1_600_000_000_000)),
            PinCreationTime::of(id(3, 1), Some(1_600_000_000_000)),
            PinCreationTime::of(id(4, 0), Some(1_600_000_000_000)),
        ];
        assert!(moments.is_sorted_by(|one, next| one < next));
        assert!(moments.iter().all(|moment| PinCreationTime::parse(&moment.text()) == Some(*moment)));
        assert_eq!(moments[3].text(), "2020-09-13T12:26:40.000003001Z");
        assert_eq!(PinCreationTime::parse("2020-09-13T13:26:40.000003001 01:00"), Some(moments[3]));
        assert_eq!(PinCreationTime::parse("yesterday"), None);
    }
}
