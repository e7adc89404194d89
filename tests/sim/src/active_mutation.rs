//! A mutation (an injected bug) in the nodes of a run, to prove that the simulation would detect it.
//!
//! Only builds with `--cfg mutations` have mutations.

/// The mutation that is enabled in all nodes, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveMutation {
    #[cfg(mutations)]
    bug: Option<&'static str>,
}

impl ActiveMutation {
    /// Selects the mutation `name` from the lists in `tests/mutations`.
    #[cfg(mutations)]
    #[must_use]
    pub const fn bug(name: &'static str) -> Self {
        Self { bug: Some(name) }
    }

    /// Enables this mutation, and no other, in the next run on this thread.
    #[cfg(not(mutations))]
    #[expect(clippy::unused_self, reason = "the same call as in a seeded build")]
    pub(crate) const fn choose(self) {}

    /// Enables this mutation, and no other, in the next run on this thread.
    #[cfg(mutations)]
    pub(crate) fn choose(self) {
        LISTED_IN.iter().for_each(|(choose, _)| choose(self.bug));
    }
}

/// The node crates with listed mutations: a function that chooses a mutation, and all names.
#[cfg(mutations)]
pub(crate) const LISTED_IN: [(fn(Option<&str>), &[&str]); 9] = [
    (blockraft_blocks::mutations::choose, blockraft_blocks::mutations::ALL),
    (blockraft_catalog::mutations::choose, blockraft_catalog::mutations::ALL),
    (blockraft_core::mutations::choose, blockraft_core::mutations::ALL),
    (blockraft_driver::mutations::choose, blockraft_driver::mutations::ALL),
    (blockraft_protocol::mutations::choose, blockraft_protocol::mutations::ALL),
    (blockraft_node::mutations::choose, blockraft_node::mutations::ALL),
    (blockraft_node_core::mutations::choose, blockraft_node_core::mutations::ALL),
    (blockraft_peers::mutations::choose, blockraft_peers::mutations::ALL),
    (crate::mutations::choose, crate::mutations::ALL),
];
