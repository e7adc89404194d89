//! A client's listing, collected page by page from any nodes.
//!
//! It must contain every block present throughout exactly once, and no block absent throughout.

use blockraft_blocks::Multihash;
use blockraft_catalog::BlockRowPage;
use blockraft_types::Position;

use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::{Oracle, Presence};

/// An unfinished listing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listing {
    /// The positions of the first and the newest page.
    span: Option<(Position, Position)>,
    after: Option<Multihash>,
    names: Vec<Multihash>,
}

/// Whether a listing is finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListingProgress {
    GoesOn,
    /// Finished, with all pages as of the same position.
    Over,
    /// Finished, and the log continued between the pages.
    OverAmidChanges,
}

impl Listing {
    /// The block behind which the next page begins.
    pub(crate) const fn after(&self) -> Option<Multihash> {
        self.after
    }

    /// The oldest position allowed for the next page.
    pub(crate) fn at_least(&self) -> Position {
        self.span.map_or(Position::ZERO, |(_, last)| last)
    }

    /// Adds the next page, as of `position`.
    pub(crate) fn take(&mut self, page: BlockRowPage, position: Position) -> ListingProgress {
        let first = self.span.map_or(position, |(first, _)| first);
        self.span = Some((first, position));
        self.names.extend(page.rows.into_iter().map(|(name, _)| name));
        self.after = page.next;
        match self.after {
            Some(_) => ListingProgress::GoesOn,
            None if first == position => ListingProgress::Over,
            None => ListingProgress::OverAmidChanges,
        }
    }

    /// Checks a finished listing.
    pub(crate) fn check(&self, oracle: &Oracle) -> Verdict {
        let Some((first, last)) = self.span else { return Ok(()) };
        demand(self.names.is_sorted_by(|one, next| one < next), Invariant::ReadsAreTrue, || {
            "a listing names a block twice, or out of order".to_owned()
        })?;
        for (name, presence) in oracle.unchanged(first.index, last.index) {
            let is_told = self.names.binary_search(&name).is_ok();
            demand(is_told == (presence == Presence::Present), Invariant::ReadsAreTrue, || {
                format!("a listing from {first} to {last} is wrong about {name}, which was {presence:?} all the while")
            })?;
        }
        Ok(())
    }
}
