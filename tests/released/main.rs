//! The programs that the user docs of the last release show, and the data that all releases stored.

mod programs;
mod stored;
