//! The Rust blocks of the README and of the guides in `docs/rust`, as doctests.
//!
//! Run them with `cargo test --workspace --doc pages::`. Of the Raft library, they can import only `blockraft` and
//! `blockraft-testkit`, like a reader who follows the guides.

#[cfg(doctest)]
mod pages {
    #[doc = include_str!("../../../README.md")]
    mod readme {}

    #[doc = include_str!("../../../docs/rust/blobs.md")]
    mod blobs {}

    #[doc = include_str!("../../../docs/rust/block-groups.md")]
    mod block_groups {}

    #[doc = include_str!("../../../docs/rust/block-state.md")]
    mod block_state {}

    #[doc = include_str!("../../../docs/rust/block-store.md")]
    mod block_store {}

    #[doc = include_str!("../../../docs/rust/embedding.md")]
    mod embedding {}

    #[doc = include_str!("../../../docs/rust/fault-tests.md")]
    mod fault_tests {}

    #[doc = include_str!("../../../docs/rust/many-groups.md")]
    mod many_groups {}

    #[doc = include_str!("../../../docs/rust/raft-groups.md")]
    mod raft_groups {}

    #[doc = include_str!("../../../docs/rust/simulation.md")]
    mod simulation {}

    #[doc = include_str!("../../../docs/rust/state-machine.md")]
    mod state_machine {}

    #[doc = include_str!("../../../docs/rust/transports.md")]
    mod transports {}
}

#[cfg(test)]
mod tests;
