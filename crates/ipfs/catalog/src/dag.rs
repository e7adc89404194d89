//! Blocks as DAG nodes: their links, and the pins that cover them.

pub mod block_refs;
pub mod covering_pins;
pub mod links;
pub mod node_id;
pub mod walk;

pub(crate) mod dag_run;
