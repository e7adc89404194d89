//! TLS 1.3, only between holders of certificates of the same cluster.

pub mod config;
pub mod verifier;
