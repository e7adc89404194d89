//! The results of commands and entries.

pub mod per_command;
pub mod applied;
pub mod dag_outcome;
pub mod outcome;

pub(crate) mod outcome_list;
