//! Copies of the crates in which every listed mutation can be chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};

use crate::inject::{Change, inject};
use crate::mutated_build::selection::{SIMULATOR, Selection, crate_directory};
use crate::mutations::{self, Mutation};
use crate::workspace::Workspace;

/// Brings the copies below `target` up to date.
pub(crate) fn copy(workspace: &Workspace, selection: &Selection, target: &Path) -> Result<()> {
    let listed = listed_mutations(workspace)?;
    let crates = Crates::of(&listed)?;
    let mut copied = BTreeSet::new();
    for path in workspace.files()?.iter().filter(|path| crates.have(path)) {
        let mut bytes =
            fs::read(workspace.root().join(path)).with_context(|| format!("can't read {}", path.display()))?;
        if path.extension().is_some_and(|extension| extension == "rs") {
            bytes = selection.without_others(path, &String::from_utf8_lossy(&bytes)).into_bytes();
        }
        let copy = target.join(path);
        update(&copy, &crates.with_mutations(path, bytes)?)?;
        copied.insert(copy);
    }
    remove_others(target, &copied).with_context(|| format!("can't tidy up {}", target.display()))
}

/// All mutations of the list.
pub(crate) fn listed_mutations(workspace: &Workspace) -> Result<Vec<Mutation>> {
    let files = workspace.files()?;
    let mut lists = Vec::new();
    for path in files.iter().filter_map(|path| path.to_str()).filter(|path| mutations::is_listed(path)) {
        let text = fs::read_to_string(workspace.root().join(path)).with_context(|| format!("can't read {path}"))?;
        lists.push((path, text));
    }
    mutations::parse(lists.iter().map(|(path, text)| (*path, text.as_str())))
}

/// Writes a file. A file with the right content stays untouched, so that cargo compiles only changed files.
pub(crate) fn update(path: &Path, bytes: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|present| present == bytes) {
        return Ok(());
    }
    let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, bytes));
    written.with_context(|| format!("can't write {}", path.display()))
}

/// The mutations by the directory of the changed crate, such as `crates/raft/core`.
struct Crates<'a> {
    known: &'a [Mutation],
    mutations: BTreeMap<String, Vec<&'a Mutation>>,
}

impl<'a> Crates<'a> {
    fn of(listed: &'a [Mutation]) -> Result<Self> {
        let mut mutations = BTreeMap::<String, Vec<&Mutation>>::from([(SIMULATOR.to_owned(), Vec::new())]);
        for mutation in listed {
            for site in &mutation.places {
                let dir = dir_of(Path::new(&site.file));
                let dir = dir.with_context(|| format!("{}: {} is in none of our crates", mutation.list, site.file))?;
                let made = mutations.entry(dir).or_default();
                if !made.iter().any(|listed| listed.name == mutation.name) {
                    made.push(mutation);
                }
            }
        }
        Ok(Self { known: listed, mutations })
    }

    fn have(&self, path: &Path) -> bool {
        // A test may include another crate's example by its relative path.
        let is_example = |directory: &str| path.starts_with(Path::new(directory).join("examples"));
        dir_of(path).is_some_and(|dir| is_example(&dir) || self.mutations.contains_key(&dir))
    }

    /// The bytes of a source file, with its mutations added.
    fn with_mutations(&self, path: &Path, bytes: Vec<u8>) -> Result<Vec<u8>> {
        let dir = dir_of(path).unwrap_or_default();
        let made = self.mutations.get(&dir).map(Vec::as_slice).unwrap_or_default();
        let changes = made.iter().enumerate().flat_map(|(number, mutation)| {
            let sites = mutation.places.iter().filter(|site| Path::new(&site.file) == path);
            sites.map(move |site| Change { number, mutation, site })
        });
        let changes: Vec<Change<'_>> = changes.collect();
        let is_root = path == Path::new(&dir).join("src/lib.rs");
        if changes.is_empty() && !is_root {
            return Ok(bytes);
        }
        let text = String::from_utf8(bytes).with_context(|| format!("{} isn't text", path.display()))?;
        let mut text = inject(&text, &changes).map_err(|misfits| {
            let misfits: Vec<String> = misfits.iter().map(ToString::to_string).collect();
            anyhow!("{}", misfits.join("\n\n"))
        })?;
        if is_root {
            // The simulator reports how long each mutation goes undetected, so it needs the whole list.
            let others = if dir == SIMULATOR { table(self.known) } else { String::new() };
            text.push_str(&switch(made, &others));
        }
        Ok(text.into_bytes())
    }
}

/// The crate of a file.
fn dir_of(path: &Path) -> Option<String> {
    crate_directory(path)?.to_str().map(str::to_owned)
}

/// The module for choosing mutations. The declaration shares a line with its attribute, and so escapes tests that read
/// a crate's declarations.
fn switch(made: &[&Mutation], others: &str) -> String {
    let names: Vec<String> = made.iter().map(|mutation| format!("{:?}", mutation.name)).collect();
    SWITCH.replace("/* names */", &names.join(", ")).replace("/* others */", others).replace("/* record */", RECORD)
}

/// Every mutation, with the source and the tests that must notice it.
fn table(listed: &[Mutation]) -> String {
    let rows = listed.iter().map(|Mutation { name, source, detected_by, .. }| {
        format!("        ({name:?}, {source:?}, {detected_by:?}),\n")
    });
    format!("    pub const LISTED: &[(&str, &str, &str)] = &[\n{}    ];\n", rows.collect::<String>())
}

fn remove_others(dir: &Path, kept: &BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(&path, kept)?;
        } else if !kept.contains(&path) {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// The variable that names a directory. When a mutated text first runs, the mutation's name is appended to the file of
/// the package under test there.
pub(crate) const RECORD: &str = "XTASK_MUTATIONS_REACHED";

const SWITCH: &str = r#"
#[doc = "Injected bugs. A thread runs the one that was chosen for it."] pub mod mutations {
    extern crate std;

    pub const ALL: &[&str] = &[/* names */];

/* others */
    /// Enables the mutation of that name for everything that this thread runs from now on, if it is one of this
    /// crate's; or none.
    pub fn choose(name: Option<&str>) {
        let number = name.and_then(|name| ALL.iter().position(|known| *known == name));
        CHOSEN.set(number.unwrap_or(usize::MAX));
    }

    #[inline]
    pub fn is_made(number: usize) -> bool {
        CHOSEN.get() == number && record(number)
    }

    #[cold]
    fn record(number: usize) -> bool {
        static RECORDED: [std::sync::Once; ALL.len()] = [const { std::sync::Once::new() }; ALL.len()];
        RECORDED[number].call_once(|| {
            let Some(folder) = std::env::var_os("/* record */") else { return };
            let path = std::path::Path::new(&folder).join(std::env::var_os("CARGO_PKG_NAME").unwrap_or_default());
            // A panic would count as noticing the mutation. A missing line fails the step.
            if let Ok(mut file) = std::fs::File::options().create(true).append(true).open(path) {
                let _ = std::io::Write::write_all(&mut file, std::format!("{}\n", ALL[number]).as_bytes());
            }
        });
        true
    }

    std::thread_local! {
        static CHOSEN: std::cell::Cell<usize> = const { std::cell::Cell::new(usize::MAX) };
    }
}
"#;
