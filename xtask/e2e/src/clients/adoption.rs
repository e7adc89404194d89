//! The examples of `blockraft-flatfs` adopt the `blocks` directory of a stopped Kubo, and Kubo then checks the copies.

mod dags;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::num::NonZeroU32;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use clap::Args;
use xtask::live::programs::{self, Choice};
use xtask::process;
use xtask::workspace::Workspace;

use crate::clients::kubo::{Kubo, LACKING, output};
use crate::clients::sample::ADD;

#[derive(Debug, Args)]
pub(crate) struct Adoption {
    /// Only adopt the `blocks` directory of a stopped Kubo, walk and delete DAGs in it, and let Kubo verify all copies
    #[arg(long, conflicts_with_all = ["kubo", "compare", "swarm", "alone", "is_chosen", "control"])]
    pub(crate) adopt: bool,

    /// The size of the files that Kubo adds first, in MiB
    #[arg(long, value_name = "M", default_value = "16", requires = "adopt")]
    adopt_mib: NonZeroU32,

    /// Take those files from this directory instead of the Rust toolchain
    #[arg(long, value_name = "DIR", requires = "adopt")]
    adopt_from: Option<PathBuf>,
}

impl Adoption {
    pub(crate) fn check(&self, workspace: &Workspace, choice: &Choice, directory: &Path) -> Result<()> {
        let build = || programs::build_as_tests(workspace, &["--example=kubo_dags", "--example=replicate"]);
        let examples = choice.programs.clone().map_or_else(build, Ok)?.join("examples");
        self.check_copies(&examples.join("replicate"), directory)?;
        dags::check(&examples.join("kubo_dags"), &directory.join("dags"))
    }

    /// Runs the example `replicate`, which only reads Kubo's directory.
    fn check_copies(&self, program: &Path, directory: &Path) -> Result<()> {
        let [tree, blocks, out] = ["tree", "kubo/blocks", "out"].map(|name| directory.join(name));
        fs::create_dir(directory)?;
        let kubo = Kubo::prepare(&directory.join("kubo"))?.context(LACKING)?;
        let ipfs = |arguments: &[&str]| {
            let mut command = kubo.offline();
            command.current_dir(directory).args(arguments);
            output(command).with_context(|| format!("`ipfs {}` failed", arguments.join(" ")))
        };
        let count = self.copy_files(&tree)?;
        let root = ipfs(&[&ADD[..], &["tree"]].concat())?;
        println!("Kubo added {count} files with {} MiB as {root}", self.adopt_mib);

        let before = files(&blocks)?;
        process::run_quoted(Command::new(program).arg(&blocks).arg(&out), TIME_MAX)?;
        ensure!(files(&blocks)? == before, "the adoption changed Kubo's directory");
        println!("member 1: all {} files have the same names, inodes and modification times", before.len());

        let get = || ipfs(&["get", "--output=returned", &root]);
        for id in [2, 3] {
            fs::remove_dir_all(&blocks)?;
            fs::rename(out.join(format!("{id}/blocks")), &blocks)?;
            ipfs(&["repo", "verify"])?;
            get()?;
            let returned = directory.join("returned");
            process::run_quoted(Command::new("diff").arg("-rq").arg(&tree).arg(&returned), TIME_MAX)?;
            fs::remove_dir_all(returned)?;
            println!("member {id}: with its directory, Kubo passes `repo verify` and returns the same files");
        }

        let (largest, _) = files(&blocks)?.into_iter().max_by_key(|(_, file)| file.length).context("no blocks")?;
        fs::write(&largest, "damaged")?;
        let error = ipfs(&["repo", "verify"]).err().context("`repo verify` missed a damaged block")?;
        ensure!(format!("{error:#}").contains("corrupt"), error);
        fs::remove_file(&largest)?;
        let error = get().err().context("`get` missed a removed block")?;
        ensure!(["failed to fetch", "could not find"].iter().any(|text| format!("{error:#}").contains(text)), error);
        println!("control: Kubo detects a damaged block and a removed one");
        Ok(())
    }

    /// Copies real files up to the chosen size, and returns their number. A file is cut at a quarter of that size.
    fn copy_files(&self, tree: &Path) -> Result<usize> {
        let toolchain = || process::capture(Command::new("rustc").arg("--print=sysroot"));
        let source = self.adopt_from.clone().map_or_else(|| toolchain().map(|path| path.trim().into()), Ok)?;
        let size = u64::from(self.adopt_mib.get()) << 20;
        let mut left = size;
        let mut count = 0;
        for path in files(&source)?.into_keys() {
            let copy = tree.join(path.strip_prefix(&source)?);
            fs::create_dir_all(copy.parent().context("a file has no parent")?)?;
            left -= io::copy(&mut File::open(&path)?.take(left.min(size / 4)), &mut File::create(copy)?)?;
            count += 1;
            if left == 0 {
                break;
            }
        }
        ensure!(left == 0, "{} has too few files for {} MiB: use --adopt-from", source.display(), self.adopt_mib);
        Ok(count)
    }
}

#[derive(PartialEq, Eq)]
struct Stat {
    inode: u64,
    modified: SystemTime,
    length: u64,
}

/// All regular files below a directory.
fn files(directory: &Path) -> Result<BTreeMap<PathBuf, Stat>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).with_context(|| format!("can't read {}", directory.display()))? {
        let path = entry?.path();
        let found = path.symlink_metadata()?;
        if found.is_dir() {
            all.extend(files(&path)?);
        } else if found.is_file() {
            all.insert(path, Stat { inode: found.ino(), modified: found.modified()?, length: found.len() });
        }
    }
    Ok(all)
}

const TIME_MAX: Duration = Duration::from_secs(60 * 60);
