//! For blockraft's command line and tests. Any release may change these items.

pub use crate::backup::repository::source::SwarmKey;
pub use crate::bootstrap::name_records::recorded_names;
pub use crate::bootstrap::names::MemberNames;
pub use crate::cluster_settings::denylists::{appended_rules, denylist_blocks};
pub use crate::native::{NodeInfo, OutgoingResponse, Service};
pub use crate::rebuild::replacement::request_rebuild;
pub use crate::recover::{bucket_prefix, fenced_by, is_rehearsal, starts_with_secret};
pub use crate::repair_advice::advice_for;
pub use crate::settings::sources::unknown_variables;

/// Replicates the records of issued client keys.
pub mod client_records {
    pub use crate::client_records::*;
}

/// Checks the paths and secrets that users enter.
pub mod typed {
    pub use crate::input_rules::*;
}
