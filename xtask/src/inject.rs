//! Adds known mistakes to the text of a source file.
//!
//! Each wrong text goes beside the right text, behind a check at run time whether the mistake is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::mutations::{Mutation, MutationSite, with_plain_line_ends};

/// The change of a single file by a mistake.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    /// The mistake's number in its crate, used by the check at run time.
    pub(crate) number: usize,
    pub(crate) mistake: &'a Mutation,
    pub(crate) place: &'a MutationSite,
}

/// A change that doesn't fit the file.
#[derive(Clone, Debug)]
pub(crate) struct SiteMismatch<'a> {
    pub(crate) mistake: &'a Mutation,
    pub(crate) place: &'a MutationSite,
    pub(crate) reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The right text occurs so often, instead of once.
    Found { times: usize },
    /// The right text overlaps the right text of another mistake, and is not the same.
    Overlaps { name: String },
}

/// The text of a source file with all `changes`. Unless a mistake is chosen, the code behaves as before.
///
/// # Errors
///
/// Every change that doesn't fit.
pub(crate) fn plant<'a>(text: &str, changes: &[Change<'a>]) -> Result<String, Vec<SiteMismatch<'a>>> {
    let text = with_plain_line_ends(text);
    let (mut misfits, mut spans) = (Vec::new(), BTreeMap::<(usize, usize), Vec<Change<'a>>>::new());
    for &change in changes.iter().filter(|change| !change.place.original.is_empty()) {
        let MutationSite { after, original, .. } = change.place;
        let searched = format!("{after}{original}");
        let mut found = text.match_indices(&searched).map(|(at, _)| at + after.len());
        match (found.next(), found.count()) {
            (Some(start), 0) => spans.entry((start, start + original.len())).or_default().push(change),
            (first, others) => {
                let times = usize::from(first.is_some()) + others;
                misfits.push(misfit(change, Reason::Found { times }));
            }
        }
    }
    for (((_, end), before), ((start, _), after)) in spans.iter().zip(spans.iter().skip(1)) {
        if start < end {
            let name = before.iter().map(|change| change.mistake.name.as_str()).collect::<Vec<_>>().join(", ");
            misfits.extend(after.iter().map(|change| misfit(*change, Reason::Overlaps { name: name.clone() })));
        }
    }
    if !misfits.is_empty() {
        return Err(misfits);
    }
    let (mut planted, mut copied) = (String::with_capacity(text.len()), 0);
    for (&(start, end), changes) in &spans {
        planted.push_str(&text[copied..start]);
        planted.push_str(&choice(&text[..start], &text[start..end], changes));
        copied = end;
    }
    planted.push_str(&text[copied..]);
    let append: BTreeSet<&str> = changes.iter().map(|change| change.place.append.as_str()).collect();
    append.into_iter().for_each(|items| planted.push_str(items));
    Ok(planted)
}

/// Checks for each mistake in turn; the last branch is the right text.
fn choice(before: &str, original: &str, changes: &[Change<'_>]) -> String {
    let asked = changes.iter().map(|Change { number, place, .. }| {
        // The wrong text is on a separate line, since it may end with a comment.
        format!("if crate::mutations::is_made({number}) {{\n{}\n}} else ", place.mutated)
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

const fn misfit(Change { mistake, place, .. }: Change<'_>, reason: Reason) -> SiteMismatch<'_> {
    SiteMismatch { mistake, place, reason }
}

impl fmt::Display for SiteMismatch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Mutation { name, description, list, .. }, file) = (self.mistake, &self.place.file);
        write!(f, "{file} is guarded against the known mistake `{name}` of {list} (“{description}”), ")?;
        match &self.reason {
            Reason::Found { times: 0 } => {
                write!(f, "but the text that is right there has changed:\n{}", self.place.original)
            }
            Reason::Found { times } => {
                write!(f, "but the text that is right there stands in {times} places:\n{}", self.place.original)
            }
            Reason::Overlaps { name } => write!(f, "but the text that is right there overlaps that of `{name}`"),
        }
    }
}

#[cfg(test)]
mod tests;
