//! Tests on a simulated disk and on real files.

mod crashes;
mod disk;
mod files;
