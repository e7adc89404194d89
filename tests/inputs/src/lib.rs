//! Inputs for the tests of all crates: their sizes and seeds, and mutated samples for parsers.
//!
//! One environment variable, `FULL_SIZE_TESTS`, sets the size of every test:
//!
//! | value | size |
//! |---|---|
//! | unset | small, as in `cargo xtask test` and in CI |
//! | `1` | full, as in `cargo xtask test --full` |
//! | `N` | full, with N times as many seeds, rounds and mutations |

mod mutation;
mod seeds;
mod size;

pub use mutation::check_parser;
pub use seeds::{replay_hint, seeds};
pub use size::{rounds, sized};
