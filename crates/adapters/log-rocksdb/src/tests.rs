//! The suite, golden bytes, damage and killed processes.

mod crash;
mod damage;
mod golden;
mod mutated;
mod open;
mod salvage;
mod suite;
mod test_writer;
mod watermark;
mod write_failure;
