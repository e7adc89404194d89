//! Tests of durable members in real directories, over an in-process network.

mod addresses;
mod creation;
mod group;
mod hosts;
mod losses;
mod parts;
mod records;
