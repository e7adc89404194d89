//! Random sequences of `ipfs files` commands, played against Kubo and against three nodes in rotation.
//!
//! After each command, both sides must agree on its success and on the root's CID. After each sequence, they must agree on
//! all listings and contents.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context, Result, ensure};

use crate::clients::rpc::{File, Rpc};
use crate::cluster::rng::SeededRng;

/// The two sides.
pub(crate) struct Sequences {
    pub(crate) kubo: Rpc,
    pub(crate) nodes: Vec<Rpc>,
    /// Whether the nodes get a wrong byte.
    pub(crate) control: bool,
}

/// A command with its upload.
struct Command(String, Vec<File>);

impl Sequences {
    pub(crate) fn check(&self, seeds: Range<u64>) -> Result<()> {
        let wide = self.kubo.hash(ADD, &wide_dir())?;
        self.node(0).hash(ADD, &wide_dir())?;
        let count = seeds.end - seeds.start;
        let mut outcomes = [0, 0];
        for seed in seeds {
            let mut played = Vec::new();
            self.play(seed, &wide, &mut played, &mut outcomes)
                .with_context(|| format!("sequence {seed}, after\n  {}\n", played.join("\n  ")))?;
        }
        let [refused, done] = outcomes;
        println!("{count} sequences of `ipfs files` agree with Kubo: {done} commands succeeded, and {refused} failed");
        ensure!(refused < done, "most commands failed, and show little");
        Ok(())
    }

    fn node(&self, step: usize) -> Rpc {
        self.nodes[step % self.nodes.len()]
    }

    fn play(&self, seed: u64, wide: &str, played: &mut Vec<String>, outcomes: &mut [u64; 2]) -> Result<()> {
        let mut chooser =
            Chooser { rng: SeededRng::new(seed), writes_whole: seed.is_multiple_of(2), known: Vec::new() };
        for side in [self.kubo, self.node(0)] {
            for (name, _) in side.entries("/")? {
                side.call(&format!("files/rm?arg=/{name}&force=true"), &[])?;
            }
            if seed % WIDE_EVERY == WIDE_EVERY - 1 {
                side.call(&format!("files/cp?arg=/ipfs/{wide}&arg=/a"), &[])?;
            }
        }
        for step in 0..COMMANDS {
            chooser.known = paths(self.kubo)?;
            let Command(line, mut files) = chooser.next();
            let theirs = files.clone();
            files.iter_mut().filter(|_| self.control).for_each(|(_, bytes)| bytes.insert(0, b'!'));
            let ours = self.node(step).ask(&line, &files)?;
            // Kubo loses a directory that is moved into itself.
            if ours.as_ref().is_err_and(|message| message.contains("into itself")) {
                continue;
            }
            played.push(format!("{line} with {} bytes", files.first().map_or(0, |(_, bytes)| bytes.len())));
            let theirs = self.kubo.ask(&line, &theirs)?;
            ensure!(
                ours.is_ok() == theirs.is_ok(),
                "a node refused with {:?}, Kubo with {:?}",
                ours.err(),
                theirs.err()
            );
            ensure!(!line.starts_with("files/read") || ours.as_ref().ok() == theirs.as_ref().ok(), "other bytes");
            outcomes[usize::from(ours.is_ok())] += 1;
            let [ours, theirs] = [self.node(step + 1), self.kubo].map(|side| side.hash("files/stat?arg=/", &[]));
            let ours = ours?;
            let theirs = theirs?;
            ensure!(ours == theirs, "the root is {ours}, and Kubo's is {theirs}");
        }
        ensure!(contents(self.node(2))? == contents(self.kubo)?, "listings or contents differ");
        Ok(())
    }
}

/// Each path that commands have made, with whether a directory is there. The wide directory's own files have longer
/// names.
fn paths(side: Rpc) -> Result<Vec<(String, bool)>> {
    let mut found = Vec::new();
    let mut dirs = vec![String::new()];
    while let Some(dir) = dirs.pop() {
        // After a long listing, the point at which Kubo shards a directory depends on Kubo's cache.
        let listed = side.json(&format!("files/ls?arg={dir}/"), &[])?;
        let names = listed["Entries"].as_array().into_iter().flatten().filter_map(|entry| entry["Name"].as_str());
        for path in names.filter(|name| name.len() == 1).map(|name| format!("{dir}/{name}")) {
            let is_dir = side.json(&format!("files/stat?arg={path}"), &[])?["Type"] == "directory";
            dirs.extend(is_dir.then(|| path.clone()));
            found.push((path, is_dir));
        }
    }
    found.sort();
    Ok(found)
}

/// The listing of each directory, and the bytes of each file, by path.
fn contents(side: Rpc) -> Result<BTreeMap<String, Vec<u8>>> {
    let content = |(path, is_dir): (String, bool)| {
        let content = match is_dir {
            true => format!("{:?}", BTreeMap::from_iter(side.entries(&path)?)).into_bytes(),
            false => side.call(&format!("files/read?arg={path}"), &[])?,
        };
        Ok((path, content))
    };
    paths(side)?.into_iter().chain([("/".to_owned(), true)]).map(content).collect()
}

struct Chooser {
    rng: SeededRng,
    /// Otherwise, writes begin at any offset.
    writes_whole: bool,
    /// What [`paths`] has found.
    known: Vec<(String, bool)>,
}

impl Chooser {
    fn next(&mut self) -> Command {
        let mut files = Vec::new();
        let kind = if self.known.is_empty() { self.rng.below(8) } else { self.rng.below(20) };
        let line = match kind {
            0..=2 => format!("files/mkdir?arg={}{}{}", self.new_path(), self.maybe(2, "&parents=true"), self.naming()),
            3 if self.writes_whole => {
                files.push(("c".to_owned(), self.bytes()));
                format!("add?to-files={}&pin=false{}", self.new_path(), self.maybe(3, "&cid-version=1"))
            }
            3..=11 => {
                files.push((String::new(), self.bytes()));
                let path = if kind <= 7 { self.new_path() } else { self.known_as(false) };
                // Kubo makes or alters the directories even if it then refuses to write the file.
                let create =
                    self.pick(&["", "&create=true", "&create=true", "&create=true", "&create=true&parents=true"]);
                let create = if self.known.contains(&(path.clone(), true)) { "&create=true" } else { create };
                let index = match self.writes_whole {
                    true => "&truncate=true".to_owned(),
                    false => format!("&offset={}{}", self.offset(), self.maybe(6, "&truncate=true")),
                };
                let leaves = self.pick(&["", "", "", "", "&raw-leaves=true", "&raw-leaves=false", "&count=7"]);
                format!("files/write?arg={path}{create}{index}{leaves}{}", self.naming())
            }
            12..=14 => {
                let from = self.known_path();
                let to = self.destination();
                format!(
                    "files/cp?arg={from}&arg={to}{}{}",
                    self.maybe(2, "&parents=true"),
                    self.maybe(3, "&force=true")
                )
            }
            15 | 16 => {
                let from = self.known_path();
                let to = self.destination();
                // Between two directories of the same name, Kubo copies.
                let dir = from.rsplit('/').nth(1).unwrap_or_default();
                if !dir.is_empty() && to.trim_end_matches('/').rsplit('/').take(2).any(|name| name == dir) {
                    return self.next();
                }
                format!("files/mv?arg={from}&arg={to}")
            }
            17 | 18 => {
                format!("files/rm?arg={}{}", self.known_path(), self.pick(&["", "&recursive=true", "&force=true"]))
            }
            _ => format!("files/read?arg={}&offset={}&count=300000", self.known_as(false), self.rng.below(9)),
        };
        Command(line, files)
    }

    fn known_path(&mut self) -> String {
        let is_dir = self.rng.below(2) == 0;
        self.known_as(is_dir)
    }

    /// Mostly the path of a directory or of a file, as asked. Sometimes a path of the other kind, or of nothing.
    fn known_as(&mut self, is_dir: bool) -> String {
        let is_any = self.rng.below(10) == 0 || self.known.iter().all(|known| known.1 != is_dir);
        let fitting: Vec<&String> =
            self.known.iter().filter(|known| is_any || known.1 == is_dir).map(|known| &known.0).collect();
        let index = self.rng.below(fitting.len() as u64 + u64::from(is_any)) as usize;
        fitting.get(index).map_or_else(|| "/g".to_owned(), |path| (*path).clone())
    }

    fn new_path(&mut self) -> String {
        let has_dirs = self.known.iter().any(|known| known.1);
        let is_nested = self.rng.below(10) < if has_dirs { 7 } else { 2 };
        let dir = if is_nested { self.known_as(true) } else { String::new() };
        format!("{dir}/{}", self.pick(&["a", "b", "c", "d", "e", "f"]))
    }

    fn destination(&mut self) -> String {
        match self.rng.below(5) {
            0 => self.known_path(),
            1 => self.known_as(true) + "/",
            _ => self.new_path(),
        }
    }

    fn naming(&mut self) -> &'static str {
        self.pick(&["", "", "", "", "", "&cid-version=1", "&cid-version=0", "&hash=blake2b-256"])
    }

    fn offset(&mut self) -> u64 {
        let end = self.pick(&[1, 20, 20, 5_000, 300_000]);
        self.rng.below(end)
    }

    fn bytes(&mut self) -> Vec<u8> {
        let length = self.pick(&[0, 1, 9, 9, 9, 40, 40, 40, 700, 700, 700, 700, 700, 700, 262_144, 600_000]);
        let start = self.rng.below(251) as usize;
        (start..start + length).map(|index| (index % 251) as u8).collect()
    }

    /// The option in one of so many cases.
    fn maybe(&mut self, cases: u64, option: &'static str) -> &'static str {
        if self.rng.below(cases) == 0 { option } else { "" }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }
}

/// A directory that is sharded from its second further entry on: 256 KiB of names and CIDs are the limit, less 50
/// bytes.
fn wide_dir() -> Vec<File> {
    let name_bytes = |index: usize| if index < 974 { 228 } else { 231 } + usize::from(index < 16);
    let files = (0..1_000).map(|index| (format!("wide/{index:0width$}", width = name_bytes(index)), b"same".to_vec()));
    [("wide/".to_owned(), Vec::new())].into_iter().chain(files).collect()
}

const ADD: &str = "add?quieter=true";
const COMMANDS: usize = 12;

/// One of so many sequences begins with the wide directory.
const WIDE_EVERY: u64 = 25;
