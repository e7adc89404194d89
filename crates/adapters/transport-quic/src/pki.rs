//! The cluster's own certificates: an issuing authority, and the credentials of a node or client.

pub mod authority;
mod bundle;
pub mod credentials;
pub mod files;
pub mod holders;
mod validity;
