//! For the expansion of [`cluster_suite!`](crate::cluster_suite). Any release may change these items.

/// The checks that the macro runs.
pub mod suite {
    pub use crate::suite::*;
}
