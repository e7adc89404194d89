//! The list of mutations in `tests/mutations`.
//!
//! For every mutation, the list names the effect, the source, the tests that must notice the mutation, and the source
//! texts to change.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

/// A mutation: a known bug that a test build can enable.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mutation {
    pub(crate) name: String,
    /// The effect, in a plain sentence.
    pub(crate) description: String,
    /// A fault or a rule of `sources.toml`.
    pub(crate) source: String,
    /// `simulator`, or the package with the tests that must notice the mutation.
    pub(crate) detected_by: String,
    #[serde(rename = "site")]
    pub(crate) places: Vec<MutationSite>,
    /// The file that lists the mutation.
    #[serde(skip)]
    pub(crate) list: String,
}

/// A source text that a mutation changes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MutationSite {
    /// Relative to the root of the repository.
    pub(crate) file: String,
    /// The text directly before the original text, needed if the original text alone occurs more than once.
    #[serde(default)]
    pub(crate) after: String,
    /// An expression, or whole statements. Empty if the file only gets the items in `append`.
    #[serde(default)]
    pub(crate) original: String,
    #[serde(default)]
    pub(crate) mutated: String,
    /// Items that only the mutated texts need, appended to the file.
    #[serde(default)]
    pub(crate) append: String,
}

/// Whether the file at `path` is part of the list.
pub(crate) fn is_listed(path: &str) -> bool {
    path.strip_prefix(DIRECTORY).is_some_and(|name| name.ends_with(".toml"))
}

/// Reads the list from its files, given as paths and texts. The mutations keep the order of the files.
///
/// # Errors
///
/// If a file is malformed, two mutations have the same name, or a source isn't explained.
pub(crate) fn parse<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Vec<Mutation>> {
    let mut mutations = Vec::new();
    let mut sources = BTreeMap::new();
    for (path, text) in files {
        let text = with_plain_line_ends(text);
        if path.strip_prefix(DIRECTORY) == Some(SOURCES) {
            sources =
                toml::from_str::<BTreeMap<String, String>>(&text).with_context(|| format!("can't read {path}"))?;
            continue;
        }
        let file: ListFile = toml::from_str(&text).with_context(|| format!("can't read {path}"))?;
        mutations.extend(file.mutations.into_iter().map(|mutation| Mutation { list: path.to_owned(), ..mutation }));
    }
    let mut names = BTreeSet::new();
    for Mutation { name, source, places: sites, list, .. } in &mutations {
        ensure!(names.insert(name), "{list}: there are two mutations named `{name}`");
        ensure!(
            sources.contains_key(source),
            "{list}: `{name}` is from `{source}`, which {DIRECTORY}{SOURCES} doesn't explain"
        );
        ensure!(!sites.is_empty(), "{list}: `{name}` changes nothing");
        for MutationSite { file, original, append, .. } in sites {
            ensure!(!original.is_empty() || !append.is_empty(), "{list}: `{name}` names no text in {file}");
        }
    }
    Ok(mutations)
}

/// The text with `\n` between lines, whatever an editor or a checkout has made of it.
pub(crate) fn with_plain_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n")
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ListFile {
    #[serde(rename = "mutation")]
    mutations: Vec<Mutation>,
}

/// The directory of the list.
pub(crate) const DIRECTORY: &str = "tests/mutations/";

/// Explains the numbers of faults and rules.
const SOURCES: &str = "sources.toml";

#[cfg(test)]
mod tests;
