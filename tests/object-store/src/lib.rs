//! Tests `Blobs` as an `ObjectStore`, with code that other projects wrote.
#![cfg(test)]

mod database;
mod group;
mod integration;
