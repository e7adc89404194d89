//! A mistake planted in the nodes of a world, to prove that the world would notice.
//!
//! Only builds with `--cfg seeded_bugs` have mistakes.

/// The mistake planted in all nodes, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Planted {
    #[cfg(seeded_bugs)]
    bug: Option<&'static str>,
}

impl Planted {
    /// Plants the mistake `name` from the lists in `tests/mistakes`.
    #[cfg(seeded_bugs)]
    #[must_use]
    pub const fn bug(name: &'static str) -> Self {
        Self { bug: Some(name) }
    }

    /// Plants the mistake, and no other, in the next world of this thread.
    #[cfg(not(seeded_bugs))]
    #[expect(clippy::unused_self, reason = "the same call as in a seeded build")]
    pub(crate) const fn choose(self) {}

    /// Plants the mistake, and no other, in the next world of this thread.
    #[cfg(seeded_bugs)]
    pub(crate) fn choose(self) {
        LISTED_IN.iter().for_each(|(choose, _)| choose(self.bug));
    }
}

/// The node crates with listed mistakes: a function that chooses a mistake, and all names.
#[cfg(seeded_bugs)]
pub(crate) const LISTED_IN: [(fn(Option<&str>), &[&str]); 9] = [
    (blockraft_blocks::planted::choose, blockraft_blocks::planted::ALL),
    (blockraft_catalog::planted::choose, blockraft_catalog::planted::ALL),
    (blockraft_core::planted::choose, blockraft_core::planted::ALL),
    (blockraft_driver::planted::choose, blockraft_driver::planted::ALL),
    (blockraft_protocol::planted::choose, blockraft_protocol::planted::ALL),
    (blockraft_node::planted::choose, blockraft_node::planted::ALL),
    (blockraft_node_core::planted::choose, blockraft_node_core::planted::ALL),
    (blockraft_peers::planted::choose, blockraft_peers::planted::ALL),
    (crate::planted::choose, crate::planted::ALL),
];
