//! The first Rust example of the README, which stores a folder and reads the folder back.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::mistakes::with_plain_line_ends;
use crate::process;

/// The first `rust` block and the first `toml` block.
#[derive(Debug)]
pub(crate) struct Example {
    pub(crate) source: String,
    /// The lines below `[dependencies]`.
    pub(crate) dependencies: String,
}

impl Example {
    /// Reads the example, with the repository at `url` in place of the path to a checkout.
    pub(crate) fn of(readme: &str, url: &str) -> Result<Self> {
        let readme = with_plain_line_ends(readme);
        let (source, manifest) = (first_block(&readme, "rust")?, first_block(&readme, "toml")?);
        let lines = source.lines().count();
        ensure!(lines <= LINES_MAX, "the README's example has {lines} lines; shorten it to {LINES_MAX}");
        ensure!(manifest.contains(ADDRESS), "the README's first `toml` block has to name {ADDRESS}");
        let dependencies = manifest.replace("[dependencies]", "").replace(ADDRESS, &format!("git = '{url}'"));
        Ok(Self { source: source.to_owned(), dependencies })
    }
}

pub(crate) fn first_block<'a>(text: &'a str, language: &str) -> Result<&'a str> {
    let find = || Some(text.split_once(&format!("```{language}"))?.1.split_once('\n')?.1.split_once("```")?.0);
    find().with_context(|| format!("the page has no `{language}` block"))
}

/// Runs `program` in the new `folder`, beside `photos`, and expects an equal folder `photos-again`.
pub(crate) fn run(program: &mut Command, folder: &Path) -> Result<()> {
    let photos = folder.join("photos");
    fs::create_dir_all(photos.join("summer"))?;
    fs::write(photos.join("list.txt"), "a day at the sea\n")?;
    // Several blocks, all different.
    fs::write(photos.join("summer/sea.raw"), (0..400_000_u32).flat_map(u32::to_le_bytes).collect::<Vec<_>>())?;
    process::run(program.current_dir(folder), LIMIT)?;
    process::run(Command::new("diff").current_dir(folder).args(["-rq", "photos", "photos-again"]), LIMIT)
        .context("the README's example has to leave `photos-again`, equal to `photos`")
}

const ADDRESS: &str = r#"path = "../blockraft/crates/blockraft-server""#;
const LINES_MAX: usize = 20;
const LIMIT: Duration = Duration::from_secs(2 * 60);

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{ADDRESS, Example, run};

    #[test]
    fn an_example_needs_the_address_and_at_most_twenty_lines() {
        let readme = |address: &str, lines| {
            let source = "line\r\n".repeat(lines);
            format!("```toml\n[dependencies]\na.{address}\n```\n```rust,no_run\n{source}```\n```rust\nlater\n```")
        };
        let example = Example::of(&readme(ADDRESS, 20), "here").unwrap();
        assert_eq!((example.source, example.dependencies.trim()), ("line\n".repeat(20), "a.git = 'here'"));
        for wrong in [readme(ADDRESS, 21), readme("elsewhere", 20), String::new()] {
            assert!(Example::of(&wrong, "here").is_err());
        }
    }

    #[test]
    fn only_an_equal_folder_passes() {
        let passes = |script| run(Command::new("sh").args(["-c", script]), tempfile::tempdir().unwrap().path()).is_ok();
        assert!(passes("cp -R photos photos-again"));
        assert!(!passes("cp -R photos photos-again; echo >> photos-again/summer/sea.raw"));
        assert!(!passes("true"));
    }
}
