//! What programs were written against at commit 868a06d, each crate in a file; it compiles as long as they do.
//!
//! A struct is made of all its fields where its users could do so, an enum is matched without a wildcard, a function is
//! called or taken with its signature, and what a type implemented is asked of it. Nothing here may change but for a
//! release that breaks its users on purpose.

#![allow(
    dead_code,
    deprecated,
    unused_imports,
    unused_qualifications,
    clippy::extra_unused_lifetimes,
    clippy::needless_lifetimes,
    clippy::too_many_arguments,
    clippy::type_complexity,
    reason = "it is written to be compiled"
)]

/// Asks of a type what it implements.
macro_rules! implements {
    ([$($generics:tt)*] where [$($bounds:tt)*] $Type:ty: $($traits:tt)+) => {
        const _: () = {
            fn all<T: ?Sized + $($traits)+>() {}
            fn of<$($generics)*>() where $($bounds)* {
                all::<$Type>();
            }
        };
    };
    ([$($generics:tt)*] $Type:ty: $($traits:tt)+) => {
        implements!([$($generics)*] where [] $Type: $($traits)+);
    };
}

mod blocks;
mod blocks_rocksdb;
mod blocks_segment;
mod catalog;
mod catalog_rocksdb;
mod client;
mod core;
mod driver;
mod exchange;
mod log;
mod log_rocksdb;
mod node;
mod program;
mod raft_blocks;
mod seams;
mod service;
mod sync_futures;
mod transport;
mod transport_quic;
mod types;
mod unwinding;
mod wire;

#[path = "../examples/tcp_transport.rs"]
#[allow(unfulfilled_lint_expectations, unreachable_pub, reason = "it is as it was in a crate with rules of its own")]
mod tcp_transport;
