//! The crates and all text files under version control, in memory.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::source::Source;
use crate::workspace::{Member, Workspace};

/// The crates and files of a workspace.
#[derive(Debug)]
pub(crate) struct Tree {
    pub(crate) members: Vec<Member>,
    pub(crate) files: Vec<TextFile>,
}

/// A UTF-8 file.
#[derive(Debug)]
pub(crate) struct TextFile {
    /// Relative to the root, with `/` between directories.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl Tree {
    pub(crate) fn read(workspace: &Workspace) -> Result<Self> {
        let mut files = Vec::new();
        for path in workspace.files()? {
            if let Ok(text) = fs::read_to_string(workspace.root().join(&path)) {
                files.push(TextFile { path: path.to_string_lossy().into_owned(), text });
            }
        }
        Ok(Self { members: workspace.members()?, files })
    }

    pub(crate) fn rust_files(&self) -> impl Iterator<Item = &TextFile> {
        self.files.iter().filter(|file| file.path.ends_with(".rs"))
    }

    pub(crate) fn file(&self, path: &str) -> Option<&TextFile> {
        self.files.iter().find(|file| file.path == path)
    }

    #[cfg(test)]
    pub(crate) fn of_files(files: &[(&str, &str)]) -> Self {
        let files =
            files.iter().map(|(path, text)| TextFile { path: (*path).to_owned(), text: (*text).to_owned() }).collect();
        Self { members: Vec::new(), files }
    }

    #[cfg(test)]
    pub(crate) fn with_member(mut self, name: &str) -> Self {
        self.members.push(Member {
            name: name.to_owned(),
            dir: format!("crates/{name}").into(),
            description: Some("What it is".to_owned()),
            published: true,
            needs: std::collections::BTreeSet::new(),
            tests_need: std::collections::BTreeSet::new(),
            registry_needs: std::collections::BTreeSet::new(),
            features: Vec::new(),
        });
        self
    }
}

impl TextFile {
    pub(crate) fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or(&self.path)
    }

    /// The tokens, if the file is Rust.
    pub(crate) fn source(&self) -> Option<Source> {
        Source::parse(&self.text).ok()
    }

    /// Whether the whole file is a test: `tests.rs`, or a file in a directory `tests` but not in `examples`. The
    /// simulator and the example services are programs, so only the path inside their package counts.
    pub(crate) fn is_test(&self) -> bool {
        let inner = ["tests/sim/", "examples/"].into_iter().find_map(|prefix| self.path.strip_prefix(prefix));
        let within = |name| inner.unwrap_or(&self.path).split('/').any(|directory| directory == name);
        self.name() == "tests.rs" || (within("tests") && !within("examples"))
    }

    /// Whether the file is in one of `modules`: paths without `.rs`, each for a file and the directory of that name.
    pub(crate) fn is_in(&self, modules: &[&str]) -> bool {
        let path = Path::new(&self.path).with_extension("");
        modules.iter().any(|module| path.starts_with(module))
    }

    /// Lines with their numbers, from 1.
    pub(crate) fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.text.lines().enumerate().map(|(at, line)| (at + 1, line))
    }
}
