//! How the catalog is stored in its key-value table: keys, records and consistent views.

pub mod consistent_view;
pub mod flusher;
pub mod record;
pub mod row;
pub mod row_names;

pub(crate) mod cache;
pub(crate) mod keys;
pub(crate) mod overlay;
pub(crate) mod shared;
pub(crate) mod state_record;
