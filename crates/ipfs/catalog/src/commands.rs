//! The commands of the log, and their encoding in batches.

pub(crate) mod author;
pub mod batch;
pub(crate) mod cluster_version;
pub mod command;
pub mod dag_command;
pub mod names;

pub(crate) mod pin_update;
pub(crate) mod request_command;
