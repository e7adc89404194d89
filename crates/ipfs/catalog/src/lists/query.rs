//! The filters of a pin search, and a position in its results.

use core::fmt;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};

use crate::lists::entry::PinListEntry;
use crate::lists::timeline::PinClass;
use crate::pins::pin_id::PinCursor;
use crate::storage::record::{decode, encode};

/// The filters of a pin search. A pin must match all of them; the default matches every pin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PinQuery {
    /// Matches only pins with this name.
    pub name: Option<String>,
    /// Whether `name` may match any substring of the pin's name. Such a search has to scan the names of all pins.
    pub is_partial: bool,
    /// Whether names are compared case-insensitively, by converting them to lower case.
    pub ignores_case: bool,
    /// Matches only complete pins if `Some(true)`, and only incomplete pins if `Some(false)`.
    pub is_complete: Option<bool>,
    /// Whether to match only the pins that the Pinning Service API lists: recursive pins that come from a pin request
    /// or were named by a user.
    pub only_pin_requests: bool,
    /// Matches only pins whose [timestamp](crate::PinId::moment) is before this one.
    pub before: Option<u64>,
    /// Matches only pins whose [timestamp](crate::PinId::moment) is after this one.
    pub after: Option<u64>,
}

impl PinQuery {
    /// Whether a pin's name matches the query's name filter.
    #[must_use]
    pub fn takes_name(&self, name: &str) -> bool {
        let is_match = |wanted: &str, name: &str| if self.is_partial { name.contains(wanted) } else { name == wanted };
        self.name.as_ref().is_none_or(|wanted| match self.ignores_case {
            true => is_match(&wanted.to_lowercase(), &name.to_lowercase()),
            false => is_match(wanted, name),
        })
    }

    /// Whether a pin's timestamp is within the query's `before` and `after` limits.
    #[must_use]
    pub fn takes_moment(&self, moment: u64) -> bool {
        self.before.is_none_or(|before| moment < before) && self.after.is_none_or(|after| after < moment)
    }

    pub(crate) fn takes(&self, entry: &PinListEntry) -> bool {
        self.classes().any(|class| class == entry.class)
            && self.takes_moment(entry.moment)
            && self.takes_name(&entry.name)
    }

    pub(crate) fn classes(&self) -> impl Iterator<Item = PinClass> {
        let all = [true, false]
            .map(|is_pin_request| [true, false].map(|is_complete| PinClass { is_pin_request, is_complete }));
        let all = all.into_iter().flatten();
        all.filter(|class| {
            (class.is_pin_request || !self.only_pin_requests) && self.is_complete != Some(!class.is_complete)
        })
    }

    /// The name to look up in the name index; `None` if that index can't find all matches, as for a substring search.
    pub(crate) fn indexed_name(&self) -> Option<&str> {
        self.name
            .as_deref()
            .filter(|name| !name.is_empty() && !self.is_partial && (!self.ignores_case || name.is_ascii()))
    }

    /// The query's time range as an inclusive range of bitwise-inverted timestamps, which is how the index stores them;
    /// `None` if the range is empty.
    pub(crate) fn ages(&self) -> Option<(u64, u64)> {
        let newest = self.before.map_or(Some(u64::MAX), |before| before.checked_sub(1))?;
        let oldest = self.after.map_or(Some(0), |after| after.checked_add(1))?;
        (oldest <= newest).then_some((!newest, !oldest))
    }
}

/// The cursor from which a pin search continues. Its text form is valid on any member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinListPosition(pub(crate) QueryPosition);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum QueryPosition {
    /// The search uses the pin index, and continues at this sort key.
    Index(Vec<u8>),
    /// The search scans all pin records without the index, and continues after this cursor.
    Scan(Option<PinCursor>),
}

impl PinListPosition {
    /// The initial cursor for a search that scans the pin records instead of the pin index, so its results aren't
    /// sorted by time. This is the faster way to read all pins of the cluster.
    pub const UNSORTED: Self = Self(QueryPosition::Scan(None));

    /// Parses a search cursor from its `Display` form.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        decode(&HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?).ok().map(Self)
    }
}

impl fmt::Display for PinListPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&encode(&self.0)))
    }
}
