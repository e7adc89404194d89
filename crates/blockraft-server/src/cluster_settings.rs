//! The settings that a cluster holds for all members. Changes need the client `admin`, and no restart.
//!
//! A value has the form of the setting's variable, and takes the place of each member's own. The denylist is given as
//! its text, and holds in addition to a member's own list.

mod differences;
pub(crate) mod follower;
mod kept;
mod operations;
mod records;
mod reporter;
mod sites;

pub use crate::settings::shared::{DENYLIST, KEYS};
pub use differences::differences;
pub use operations::{
    ClusterSettingError, add_sites, deny, get, is_pin_expiry_paused, list, replace_sites, set, unset,
};

/// The longest denylist in bytes. Other values have at most 4 MiB.
pub const VALUE_BYTES_MAX: usize = blockraft_member::settings_records::VALUE_BYTES_MAX;
