//! Tests of the table, on a simulated disk and on real files.

mod compaction;
mod crashes;
mod damage;
mod disk;
mod files;
mod inputs;
mod model;
mod shortages;
