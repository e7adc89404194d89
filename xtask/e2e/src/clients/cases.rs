//! The table of cases for Kubo and the nodes. Its README describes the format.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use encoding_rs::UTF_8;

/// A line of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    /// The file and the line's number.
    pub(crate) location: String,
    pub(crate) kind: Kind,
    /// Kubo's outcome: `ok`, `fail` or a status.
    pub(crate) expected: String,
    /// The name of the reason, if the nodes differ on purpose.
    pub(crate) reason: Option<String>,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Command,
    Request,
}

impl Kind {
    pub(crate) const ALL: [Self; 2] = [Self::Command, Self::Request];

    pub(crate) fn plural(self) -> &'static str {
        match self {
            Self::Command => "command lines",
            Self::Request => "gateway requests",
        }
    }
}

/// The cases of all paragraphs that have `only` in a line or in the file's name.
pub(crate) fn read(dir: &Path, only: &str) -> Result<Vec<Case>> {
    let entries = fs::read_dir(dir).with_context(|| format!("can't read {}", dir.display()))?;
    let mut names = entries.map(|entry| Ok(entry?.file_name().display().to_string())).collect::<Result<Vec<_>>>()?;
    names.sort();
    let mut cases = Vec::new();
    for name in names.iter().filter(|name| name.ends_with(".txt")) {
        let bytes = fs::read(dir.join(name)).with_context(|| format!("can't read {name}"))?;
        cases.extend(parse(name, &UTF_8.decode(&bytes).0, only)?);
    }
    ensure!(!cases.is_empty(), "no case in {} has the text {only:?}", dir.display());
    Ok(cases)
}

pub(crate) fn parse(name: &str, text: &str, only: &str) -> Result<Vec<Case>> {
    let lines: Vec<_> = (1..).zip(text.lines().map(str::trim)).collect();
    let paragraphs = lines.split(|(_, line)| line.is_empty());
    let chosen = paragraphs.filter(|lines| name.contains(only) || lines.iter().any(|(_, line)| line.contains(only)));
    let lines = chosen.flatten().filter(|(_, line)| !line.starts_with('#'));
    lines
        .map(|(number, line)| {
            case(format!("{name}:{number}"), line)
                .with_context(|| format!("{name}:{number}: write `ok`, `fail` or a status, then the case"))
        })
        .collect()
}

fn case(location: String, line: &str) -> Option<Case> {
    let (expected, rest) = line.split_once(' ')?;
    let kind = match expected {
        "ok" | "fail" => Kind::Command,
        status => status.parse::<u16>().ok().map(|_| Kind::Request)?,
    };
    let (reason, text) = match rest.strip_prefix('[') {
        Some(marked) => marked.split_once("] ").map(|(reason, text)| (Some(reason.to_owned()), text))?,
        None => (None, rest),
    };
    Some(Case { location, kind, expected: expected.to_owned(), reason, text: text.to_owned() })
}

pub(crate) const DIRECTORY: &str = "tests/clients/table";

#[cfg(test)]
mod tests {
    use super::{Kind, fs, parse, read};

    const TEXT: &str = "# Two\r\nok ipfs add a\r\nfail [why] ipfs cat b\r\n\r\n404 GET /c\r\n";

    #[test]
    fn a_line_names_the_outcome_and_perhaps_a_reason() {
        let cases = parse("a.txt", TEXT, "").unwrap();
        let kinds: Vec<_> = cases.iter().map(|case| (case.kind, case.expected.as_str())).collect();
        assert_eq!(kinds, [(Kind::Command, "ok"), (Kind::Command, "fail"), (Kind::Request, "404")]);
        assert_eq!((cases[1].reason.as_deref(), cases[1].text.as_str()), (Some("why"), "ipfs cat b"));
        assert!(parse("a.txt", "\nipfs add a", "").unwrap_err().to_string().starts_with("a.txt:2"));
    }

    #[test]
    fn a_file_may_begin_with_a_byte_order_mark() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a.txt"), format!("\u{feff}{TEXT}")).unwrap();
        assert_eq!(read(directory.path(), "").unwrap(), parse("a.txt", TEXT, "").unwrap());
    }

    #[test]
    fn a_text_chooses_whole_paragraphs_or_files() {
        let locations =
            |only| parse("a.txt", TEXT, only).unwrap().into_iter().map(|case| case.location).collect::<Vec<_>>();
        assert_eq!(locations("cat"), ["a.txt:2", "a.txt:3"]);
        assert_eq!(locations("a.txt").len(), 3);
    }
}
