//! Blocks as vertices: their links, and the pins that cover them.

pub mod block_refs;
pub mod covering_pins;
pub mod links;
pub mod walk;
pub mod node_id;

pub(crate) mod dag_run;
