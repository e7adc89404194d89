//! For blockraft's other crates and their tests. Any release may change these items.

pub use crate::app::BackgroundSync;
pub use crate::applied_protocol::{applied_protocol, with_applied_protocol};
pub use crate::batch::command_too_large;
pub use crate::schema::types::StoredType;
pub use crate::storage::delays::StorageWorkKind;
pub use crate::storage::inspection::has_never_joined;
pub use crate::tasks::ScopedTasks;
