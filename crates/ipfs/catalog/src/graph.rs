//! Blocks as vertices: their links, and the pins that cover them.

pub mod bond;
pub mod cover;
pub mod links;
pub mod reach;
pub mod vertex;

pub(crate) mod dag;
