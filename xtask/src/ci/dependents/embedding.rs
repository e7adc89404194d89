//! The first program of the embedding guide, which stores a directory and reads it back.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::process;

/// Runs `program` in the new `dir`, beside `photos`, and expects an equal directory `photos-again`.
pub(crate) fn run(program: &mut Command, dir: &Path) -> Result<()> {
    let photos = dir.join("photos");
    fs::create_dir_all(photos.join("summer"))?;
    fs::write(photos.join("list.txt"), "a day at the sea\n")?;
    // Several blocks, all different.
    fs::write(photos.join("summer/sea.raw"), (0..400_000_u32).flat_map(u32::to_le_bytes).collect::<Vec<_>>())?;
    process::run(program.current_dir(dir), LIMIT)?;
    process::run(Command::new("diff").current_dir(dir).args(["-rq", "photos", "photos-again"]), LIMIT)
        .context("the embedding guide's program has to leave `photos-again`, equal to `photos`")
}

/// How the guide depends on the server.
pub(crate) const PATH: &str = r#"path = "../blockraft/crates/blockraft-server""#;
const LIMIT: Duration = Duration::from_secs(2 * 60);

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{PATH, run};
    use crate::ci::dependents::example::Example;

    #[test]
    fn the_guide_begins_with_the_program() {
        let example = Example::of(include_str!("../../../../docs/rust/embedding.md"), PATH, "here").unwrap();
        assert!(example.source.contains("photos-again") && example.dependencies.contains("{ here }"));
    }

    #[test]
    fn only_an_equal_directory_passes() {
        let passes = |script| run(Command::new("sh").args(["-c", script]), tempfile::tempdir().unwrap().path()).is_ok();
        assert!(passes("cp -R photos photos-again"));
        assert!(!passes("cp -R photos photos-again; echo >> photos-again/summer/sea.raw"));
        assert!(!passes("true"));
    }
}
