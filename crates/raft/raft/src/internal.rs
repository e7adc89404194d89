//! For blockraft's other crates and their tests. Any release may change these items.

pub use crate::app::BackgroundSync;
pub use crate::applied_protocol::{applied_protocol, with_applied_protocol};
pub use crate::batch::command_too_large;
pub use crate::error::{failed, lost};
pub use crate::member_list::parse as parse_members;
pub use crate::schema::types::StoredType;
pub use crate::storage::delays::StorageWorkKind;
pub use crate::storage::directory::{LOCK, LOG, free_reserve_if_full};
pub use crate::storage::inspection::{has_group, has_never_joined};
pub use crate::tasks::ScopedTasks;
