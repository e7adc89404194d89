//! The catalog's state for active clients: sessions and imports.

pub mod clients;
pub mod imports;
pub mod session;
pub mod sessions;

pub(crate) mod import_holder;
pub(crate) mod session_code;
