//! The results of commands and entries.

pub mod answers;
pub mod applied;
pub mod graph_outcome;
pub mod outcome;

pub(crate) mod outcome_list;
