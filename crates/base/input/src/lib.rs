//! Parses user input: text files, environment variables, sizes, durations and dates.
//!
//! This crate is internal to blockraft and has no stable API.
//!
//! Errors never quote the input, because it may be a secret. The caller should add the name of the file, variable or
//! option.

pub mod date;
pub mod duration;
mod error;
pub mod escape;
pub mod shell;
pub mod size;
pub mod text;
pub mod value;

pub use error::ParseError;

#[cfg(test)]
mod tests;
