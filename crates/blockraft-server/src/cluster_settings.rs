//! The settings that a cluster holds for all members. Changes need the client `admin`, and no restart.
//!
//! A value has the form of the setting's variable, and takes the place of each member's own. The denylist is given as
//! its text, and holds in addition to a member's own list.

mod differences;
pub(crate) mod follower;
mod operations;
pub(crate) mod records;
mod reporter;
mod sites;

pub use crate::settings::shared::{DENYLIST, KEYS};
pub use differences::differences;
pub use operations::{ClusterSettingError, deny, get, list, set, unset};
pub use records::VALUE_BYTES_MAX;
