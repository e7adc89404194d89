//! Tests of the table on disk, one file per part.

mod crash;
mod directory;
