//! Cluster-wide settings, which are stored in the catalog and apply to all members. Changes need the `admin` client,
//! and take effect without a restart.
//!
//! A value is written like the setting's environment variable, and overrides each member's own value. The denylist is
//! given as its text, and applies in addition to a member's own list. So does each named list, whose key is
//! `http_denylist.NAME`.

mod cache;
pub(crate) mod denylists;
mod differences;
pub(crate) mod follower;
mod in_force;
mod list_file;
mod list_load;
pub(crate) mod operations;
mod records;
pub(crate) mod reporter;
mod sites;
mod values;

pub use crate::settings::shared::{DENYLIST, KEYS, is_denylist};
pub use denylists::named_denylists;
pub use differences::differences;
pub use operations::{
    add_sites, deny, deny_in, get, is_pin_expiry_paused, list, list_sites, remove_site, replace_sites, set, unset,
};
pub use values::ClusterSettingError;

/// The maximum size of a denylist in bytes. Other settings are limited to 4 MiB.
pub const VALUE_BYTES_MAX: usize = blockraft_catalog::settings_records::VALUE_BYTES_MAX;
