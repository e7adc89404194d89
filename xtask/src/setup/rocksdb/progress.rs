//! Shows the progress of building RocksDB.

use std::fs;
use std::io::{IsTerminal, stderr};
use std::path::Path;
use std::process::ExitStatus;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The number of files to compile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Total {
    pub(crate) files: usize,
}

/// Shows the progress of the build in `work` until the build ends.
pub(crate) fn watch(work: &Path, total: Total, end: &mpsc::Receiver<Result<ExitStatus>>) -> Result<ExitStatus> {
    let started = Instant::now();
    let on_terminal = stderr().is_terminal();
    let pause = Duration::from_secs(if on_terminal { 1 } else { 30 });
    loop {
        let ended = match end.recv_timeout(pause) {
            Ok(status) => Some(status),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => bail!("lost track of the build"),
        };
        let line = line(started.elapsed(), compiled(work), total);
        match (on_terminal, &ended) {
            (true, None) => eprint!("\r{line}"),
            (true, Some(_)) => eprintln!("\r{line}"),
            (false, _) => eprintln!("{line}"),
        }
        if let Some(status) = ended {
            return status;
        }
    }
}

fn line(elapsed: Duration, compiled: usize, total: Total) -> String {
    let seconds = elapsed.as_secs();
    let percent = compiled.saturating_mul(100) / total.files.max(1);
    format!("  {:>2}:{:02}  {compiled} of {} files compiled ({percent} %)", seconds / 60, seconds % 60, total.files)
}

fn compiled(work: &Path) -> usize {
    let builds = fs::read_dir(work.join("target/release/build/librocksdb-sys")).into_iter().flatten().flatten();
    builds
        .flat_map(|build| fs::read_dir(build.path().join("out")).into_iter().flatten().flatten())
        .filter(|file| file.path().extension().is_some_and(|extension| extension == "o"))
        .count()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::{Total, compiled, line};
    use crate::process;

    #[test]
    fn object_files_are_counted_where_cargo_puts_them() {
        let work = tempfile::tempdir().unwrap();
        let manifest = "[package]\nname = 'librocksdb-sys'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]\n";
        let script = r#"fn main() { std::fs::write(std::env::var("OUT_DIR").unwrap() + "/db.o", "").unwrap(); }"#;
        for (name, text) in [("Cargo.toml", manifest), ("build.rs", script), ("lib.rs", "")] {
            fs::write(work.path().join(name), text).unwrap();
        }
        assert_eq!(compiled(work.path()), 0);
        let target = work.path().join("target");
        let mut cargo = process::cargo();
        cargo.current_dir(work.path()).env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target);
        process::capture(cargo.args(["check", "--release", "--offline"])).unwrap();
        assert_eq!(compiled(work.path()), 1);
    }

    #[test]
    fn progress_is_told_against_the_total() {
        assert_eq!(line(Duration::from_secs(75), 3, Total { files: 9 }), "   1:15  3 of 9 files compiled (33 %)");
    }
}
