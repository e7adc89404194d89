//! The segment store under `CidBlocks`, as the guide and the example `block_member` use it.
#![cfg(test)]

mod costs;
mod member;
mod restarts;
mod suite;
mod watched;
