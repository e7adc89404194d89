//! Tests on a simulated disk and on real files.

mod conformance;
mod crashes;
mod damage;
mod directories;
mod disk;
mod golden;
mod history;
mod mutated;
mod space;
