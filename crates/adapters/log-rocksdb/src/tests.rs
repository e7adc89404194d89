//! The suite, golden bytes, damage and killed processes.

mod crash;
mod damage;
mod golden;
mod mutated;
mod open;
mod salvage;
mod test_writer;
mod suite;
mod watermark;
mod write_failure;
