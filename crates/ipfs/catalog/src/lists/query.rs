//! The filters of a pin search, and a position in its results.

use core::fmt;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};

use crate::lists::entry::PinListEntry;
use crate::lists::timeline::PinClass;
use crate::pins::pin_id::PinCursor;
use crate::storage::record::{decode, encode};

/// Conditions that a pin must all meet. The default matches all pins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PinQuery {
    /// The name.
    pub name: Option<String>,
    /// Whether `name` may match any substring of the pin's name. Such a search reads all names.
    pub is_partial: bool,
    /// Whether names are compared in lower case.
    pub ignores_case: bool,
    /// Whether the pin has to be complete, or incomplete.
    pub is_complete: Option<bool>,
    /// Whether the pin has to be recursive, and either come from a pin request or be named by a user.
    pub only_pin_requests: bool,
    /// Matches only pins whose [timestamp](crate::PinId::moment) is before this one.
    pub before: Option<u64>,
    /// Matches only pins whose [timestamp](crate::PinId::moment) is after this one.
    pub after: Option<u64>,
}

impl PinQuery {
    /// Whether a name meets the conditions.
    #[must_use]
    pub fn takes_name(&self, name: &str) -> bool {
        let is_match = |wanted: &str, name: &str| if self.is_partial { name.contains(wanted) } else { name == wanted };
        self.name.as_ref().is_none_or(|wanted| match self.ignores_case {
            true => is_match(&wanted.to_lowercase(), &name.to_lowercase()),
            false => is_match(wanted, name),
        })
    }

    /// Whether a timestamp meets the conditions.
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

    /// The name to look up, if the name index lists all matches under it.
    pub(crate) fn indexed_name(&self) -> Option<&str> {
        self.name
            .as_deref()
            .filter(|name| !name.is_empty() && !self.is_partial && (!self.ignores_case || name.is_ascii()))
    }

    /// The lowest and the highest age (inverted timestamp) that match; `None` if no timestamp does.
    pub(crate) fn ages(&self) -> Option<(u64, u64)> {
        let newest = self.before.map_or(Some(u64::MAX), |before| before.checked_sub(1))?;
        let oldest = self.after.map_or(Some(0), |after| after.checked_add(1))?;
        (oldest <= newest).then_some((!newest, !oldest))
    }
}

/// The position from which a search continues. Any member can parse its text form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinListPosition(pub(crate) QueryPosition);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum QueryPosition {
    /// At this rank of the index.
    Index(Vec<u8>),
    /// In a pass over the records of all pins.
    Scan(Option<PinCursor>),
}

impl PinListPosition {
    /// The start of a search that bypasses the index and isn't sorted by time. This is the faster way to read all pins
    /// of the cluster.
    pub const UNSORTED: Self = Self(QueryPosition::Scan(None));

    /// Parses the text form of a position.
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
