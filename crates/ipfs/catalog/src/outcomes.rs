//! The results of applying commands and log entries to the catalog.

pub mod applied;
pub mod dag_outcome;
pub mod outcome;
pub mod per_command;

pub(crate) mod outcome_list;
