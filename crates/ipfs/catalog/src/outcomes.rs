//! The results of commands and entries.

pub mod applied;
pub mod dag_outcome;
pub mod outcome;
pub mod per_command;

pub(crate) mod outcome_list;
