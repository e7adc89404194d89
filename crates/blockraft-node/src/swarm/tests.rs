//! Fetches on running nodes.
