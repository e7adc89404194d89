//! A blockraft node as a program.
//!
//! [`serve::run`] runs a node until a signal. To embed a node in another program, or to replace its adapters, use the
//! crate [`blockraft_server`], which also holds the other modules.

pub mod serve;

pub use blockraft_server::{
    address, birth, certificates, data_dir, init, lost_keys, recover, renewal_token, settings, token, whereabouts,
};
