//! `cargo xtask demo --library`: builds and runs the example `replicate` of `blockraft-flatfs` on real files.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;

use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::workspace::Workspace;
use crate::{process, setup};

/// The options of a run.
#[derive(Debug)]
pub(crate) struct LibraryDemo {
    pub(crate) log: Log,
    /// A canonical path.
    pub(crate) tree: PathBuf,
    pub(crate) mib: u64,
    /// Where the members' directory is created.
    pub(crate) parent: Option<PathBuf>,
    pub(crate) keep: bool,
    /// A directory that has the program already.
    pub(crate) programs: Option<PathBuf>,
}

/// The members' Raft log.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Log {
    /// Append-only files, in pure Rust
    File,
    /// A redb database, in pure Rust
    Redb,
    /// Needs a C++ compiler and libclang
    Rocksdb,
}

impl LibraryDemo {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        self.check_options()?;
        let directory = self.programs.clone().map_or_else(|| self.log.build(workspace), Ok)?;
        let program = directory.join(self.log.program());
        ensure!(program.try_exists()?, "{} is missing", program.display());

        let scratch = Scratch::claim(self.parent.as_deref(), "demo")?;
        let data = scratch.path().join("members");
        let mut demo = Command::new(program);
        demo.arg("--files").arg(&self.tree).arg(self.mib.to_string()).arg(&data);
        let status = demo.status().context("can't start the demo")?;
        let keeps_data = (self.keep || !status.success()) && data.try_exists()?;
        if keeps_data {
            scratch.keep()?;
            println!("\nThe members' stores and logs are kept in {}", data.display());
        }
        if !status.success() {
            bail!("the demo failed ({status}){}", if keeps_data { SPACE_HINT } else { "" });
        }
        println!("\nNext: docs/rust/block-store.md builds such a group around your own store.");
        Ok(())
    }

    /// Finds invalid options before the build, which takes minutes.
    fn check_options(&self) -> Result<()> {
        ensure!((1..=u64::from(u32::MAX)).contains(&self.mib), "--mib must be between 1 and {}", u32::MAX);
        self.tree
            .read_dir()
            .with_context(|| format!("--tree needs a directory: can't list {}", self.tree.display()))?;
        let parent = self.parent.clone().unwrap_or_else(std::env::temp_dir);
        let parent = parent
            .canonicalize()
            .with_context(|| format!("--dir needs an existing directory: can't find {}", parent.display()))?;
        ensure!(
            !parent.starts_with(&self.tree),
            "the members would write to {}, which is part of the files to store: choose another place with --dir",
            parent.display()
        );
        Ok(())
    }
}

impl Log {
    const fn package(self) -> &'static str {
        match self {
            Self::File | Self::Redb => "library-demo",
            Self::Rocksdb => "library-demo-rocksdb",
        }
    }

    const fn program(self) -> &'static str {
        match self {
            Self::File => "library-demo",
            Self::Redb => "library-demo-redb",
            Self::Rocksdb => "library-demo-rocksdb",
        }
    }

    /// Builds only the demo's own dependencies, and returns the directory of the program.
    fn build(self, workspace: &Workspace) -> Result<PathBuf> {
        match self {
            Self::File | Self::Redb => {}
            Self::Rocksdb => setup::ensure(workspace)?,
        }
        // With xtask selected too, the dependencies that they share keep their features, and aren't compiled again.
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--locked", "--package=xtask", "--package", self.package(), "--bin", self.program()]);
        process::run(&mut cargo, BUILD_TIME_MAX)?;
        Ok(programs::target(workspace)?.join("debug"))
    }
}

const SPACE_HINT: &str =
    "\nIf a store was full: the members need about eight times the size of the files. Use --dir, or a smaller --mib.";

const BUILD_TIME_MAX: Duration = Duration::from_secs(90 * 60);
