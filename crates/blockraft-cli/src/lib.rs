//! A blockraft node as a program.
//!
//! [`serve::run`] runs a node until a signal. To embed a node in another program, or to replace its adapters, use the
//! crate [`blockraft_server`].

pub mod serve;
