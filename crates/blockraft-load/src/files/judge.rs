//! The judge of a history of files, pins and references.

mod answers;
mod coverage;
mod pins;
mod references;
mod verdict;
mod violation;

pub(crate) use coverage::lacks;
pub use verdict::check;
pub(crate) use verdict::is_violated;

#[cfg(test)]
mod tests;
