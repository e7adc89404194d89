//! RocksDB as a shared library from conda-forge, in the version whose headers `librocksdb-sys` has.
//!
//! The library needs conda-forge's libstdc++. Both get their full path as their soname, so programs find them without
//! linker flags or variables, and stop working when the cache is removed. The library can compress, and the static one
//! can't: data is portable between the two because all our stores turn compression off.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{cache, process, tool};

/// The directory for the linker. `sys_version` has the form `0.19.0+11.8.1`.
pub(crate) fn find_or_install(sys_version: &str) -> Result<String> {
    let (_, version) = sys_version.split_once('+').context("librocksdb-sys names no version of RocksDB")?;
    let links = cache::dir()?.join(format!("rocksdb-{version}{LINKS}"));
    if !links.is_dir() {
        ensure!(cfg!(target_os = "linux") && process::exists("micromamba"), "the download needs Linux and micromamba");
        install(version, &links)?;
    }
    Ok(links.to_str().context("the cache folder's name is not UTF-8")?.to_owned())
}

/// Creates `links` last, after a program has run with the library.
fn install(version: &str, links: &Path) -> Result<()> {
    let prefix = links.parent().context("the cache folder has no name")?;
    if prefix.exists() {
        fs::remove_dir_all(prefix).with_context(|| format!("can't clear {}", prefix.display()))?;
    }
    // Another build of the package brings jemalloc.
    tool::install_packages(&[&format!("rocksdb={version}=*_default"), "patchelf"], prefix)?;
    let [libraries, fresh, patched] = ["lib", "link.new", "patched"].map(|name| prefix.join(name));
    fs::create_dir(&fresh)?;
    for name in ["librocksdb.so", "libstdc++.so"] {
        let library = libraries.join(name).canonicalize().with_context(|| format!("the packages lack {name}"))?;
        // The installed file is a hard link into micromamba's own cache.
        fs::copy(&library, &patched)?;
        let patchelf = || Command::new(prefix.join("bin/patchelf"));
        process::capture(patchelf().arg("--set-soname").args([&library, &patched]))?;
        process::capture(patchelf().args(["--force-rpath", "--set-rpath"]).args([&libraries, &patched]))?;
        fs::rename(&patched, &library)?;
        symlink(&library, fresh.join(name))?;
    }
    fs::write(prefix.join("probe.c"), PROBE)?;
    let mut compile = Command::new("cc");
    process::capture(
        compile.current_dir(prefix).args(["probe.c", "-oprobe", "-lrocksdb", "-lstdc++", "-L"]).arg(&fresh),
    )?;
    process::capture(&mut Command::new(prefix.join("probe")))?;
    Ok(fs::rename(fresh, links)?)
}

/// The end of the linker's directory. The build script of the program `blockraft` knows the library by this text.
pub(crate) const LINKS: &str = "-prebuilt/link";

const PROBE: &str = "void *rocksdb_options_create(void);\nint main(void) { return !rocksdb_options_create(); }\n";
