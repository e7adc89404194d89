//! The catalog's state for active clients: sessions and imports.
//!
//! A session and a command's number form a request id. The catalog stores each request's outcome until a later request
//! confirms that the client has received it. A full session table expires the least recently used session. HTTP clients
//! have no sessions, so each node keeps some on their behalf.

pub mod clients;
pub mod imports;
pub mod session;
pub mod sessions;

pub(crate) mod import_holder;
pub(crate) mod session_code;
