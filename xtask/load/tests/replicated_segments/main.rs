//! The segment store under `CidBlocks`, with its list in an `LsmTable`: the parts that `DurableMember` chooses.
#![cfg(test)]

mod costs;
mod faults;
mod member;
mod restarts;
mod suite;
mod watched;
