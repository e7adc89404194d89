//! Helpers that the unit tests share with the cluster tests.
#![allow(unreachable_pub, reason = "they are public in their own crate")]

#[path = "../../../../tests/src/settle.rs"]
pub(crate) mod settle;
#[path = "../../../../tests/src/virtual_time.rs"]
pub(crate) mod virtual_time;
