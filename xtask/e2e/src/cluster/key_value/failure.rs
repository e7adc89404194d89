//! Parses a program's error response, `error: TEXT (kind=KIND)` or `error: TEXT`.

/// The response to a call that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure<'a> {
    /// The name of a variant of `blockraft_raft::ErrorKind`.
    pub(crate) kind: Option<&'a str>,
}

impl<'a> Failure<'a> {
    /// `None` if the call succeeded.
    pub(crate) fn parse(response: &'a str) -> Option<Self> {
        let text = response.strip_prefix("error: ")?;
        let named = text.strip_suffix(')').and_then(|rest| rest.rsplit_once(" (kind=")).map(|(_, kind)| kind);
        let named = named.filter(|kind| is_variant_name(kind));
        let implied = || IMPLIED_KINDS.iter().find(|(start, _)| text.starts_with(start)).map(|(_, kind)| *kind);
        Some(Self { kind: named.or_else(implied) })
    }

    /// Whether the command must have no effect, now or later. Every kind but `Unknown` promises that.
    pub(crate) fn is_refusal(self) -> bool {
        self.kind.is_some_and(|kind| kind != "Unknown")
    }
}

fn is_variant_name(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_uppercase()) && word.chars().all(|it| it.is_ascii_alphanumeric())
}

/// For programs that name no kind. docs/rust/fault-tests.md promises these texts.
const IMPLIED_KINDS: [(&str, &str); 2] = [("no answer in time", "Unavailable"), ("the command has", "TooLarge")];

#[cfg(test)]
mod tests;
