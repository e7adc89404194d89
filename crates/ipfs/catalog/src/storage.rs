//! The keys and records of the table, and views of it.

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
