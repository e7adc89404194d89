//! Requests and responses between clients and nodes: one stream per request, with a separate protocol and certificates.

mod body_queue;
pub mod connection;
pub mod listener;
mod request_budget;
