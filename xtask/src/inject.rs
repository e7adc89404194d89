//! Adds the listed mutations to the text of a source file.
//!
//! Each mutated text goes beside the original text, behind a check at run time whether the mutation is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::mutations::{Mutation, MutationSite, with_plain_line_ends};

/// The change of a single file by a mutation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    /// The mutation's number in its crate, used by the check at run time.
    pub(crate) number: usize,
    pub(crate) mutation: &'a Mutation,
    pub(crate) site: &'a MutationSite,
}

/// A change that doesn't fit the file.
#[derive(Clone, Debug)]
pub(crate) struct SiteMismatch<'a> {
    pub(crate) mutation: &'a Mutation,
    pub(crate) site: &'a MutationSite,
    pub(crate) reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The original text occurs so often, instead of once.
    Found { times: usize },
    /// The original text overlaps the original text of another mutation, and is not the same.
    Overlaps { name: String },
}

/// The text of a source file with all `changes`. Unless a mutation is chosen, the code behaves as before.
///
/// # Errors
///
/// Every change that doesn't fit.
pub(crate) fn inject<'a>(text: &str, changes: &[Change<'a>]) -> Result<String, Vec<SiteMismatch<'a>>> {
    let text = with_plain_line_ends(text);
    let mut mismatches = Vec::new();
    let mut spans = BTreeMap::<(usize, usize), Vec<Change<'a>>>::new();
    for &change in changes.iter().filter(|change| !change.site.original.is_empty()) {
        let MutationSite { after, original, .. } = change.site;
        let searched = format!("{after}{original}");
        let mut found = text.match_indices(&searched).map(|(at, _)| at + after.len());
        match (found.next(), found.count()) {
            (Some(start), 0) => spans.entry((start, start + original.len())).or_default().push(change),
            (first, others) => {
                let times = usize::from(first.is_some()) + others;
                mismatches.push(mismatch(change, Reason::Found { times }));
            }
        }
    }
    for (((_, end), before), ((start, _), after)) in spans.iter().zip(spans.iter().skip(1)) {
        if start < end {
            let name = before.iter().map(|change| change.mutation.name.as_str()).collect::<Vec<_>>().join(", ");
            mismatches.extend(after.iter().map(|change| mismatch(*change, Reason::Overlaps { name: name.clone() })));
        }
    }
    if !mismatches.is_empty() {
        return Err(mismatches);
    }
    let mut injected = String::with_capacity(text.len());
    let mut copied = 0;
    for (&(start, end), changes) in &spans {
        injected.push_str(&text[copied..start]);
        injected.push_str(&choice(&text[..start], &text[start..end], changes));
        copied = end;
    }
    injected.push_str(&text[copied..]);
    let append: BTreeSet<&str> = changes.iter().map(|change| change.site.append.as_str()).collect();
    append.into_iter().for_each(|items| injected.push_str(items));
    Ok(injected)
}

/// Checks for each mutation in turn; the last branch is the original text.
fn choice(before: &str, original: &str, changes: &[Change<'_>]) -> String {
    let asked = changes.iter().map(|Change { number, site, .. }| {
        // The mutated text is on a separate line, since it may end with a comment.
        format!("if crate::mutations::is_made({number}) {{\n{}\n}} else ", site.mutated)
    });
    let choice = format!("{}{{\n{original}\n}}", asked.collect::<String>());
    if is_statement(before, original) { choice } else { format!("({choice})") }
}

/// Whether `original`, which follows `before`, is whole statements. Expressions need parentheses, and statements can't
/// have any.
fn is_statement(before: &str, original: &str) -> bool {
    let begins_a_line = before.rsplit('\n').next().is_some_and(|indent| indent.trim().is_empty());
    original.ends_with(';') || begins_a_line && original.ends_with('}')
}

const fn mismatch(Change { mutation, site, .. }: Change<'_>, reason: Reason) -> SiteMismatch<'_> {
    SiteMismatch { mutation, site, reason }
}

impl fmt::Display for SiteMismatch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Mutation { name, description, list, .. }, file) = (self.mutation, &self.site.file);
        write!(f, "{file} is guarded against the mutation `{name}` of {list} (“{description}”), ")?;
        match &self.reason {
            Reason::Found { times: 0 } => {
                write!(f, "but the text that is right there has changed:\n{}", self.site.original)
            }
            Reason::Found { times } => {
                write!(f, "but the text that is right there stands in {times} places:\n{}", self.site.original)
            }
            Reason::Overlaps { name } => write!(f, "but the text that is right there overlaps that of `{name}`"),
        }
    }
}

#[cfg(test)]
mod tests;
