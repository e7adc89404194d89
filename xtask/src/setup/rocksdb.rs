//! RocksDB's library: downloaded or built once per machine, shared by every checkout and profile.

mod build;
mod grouped_sources;
mod memory;
mod prebuilt;
mod progress;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cache;
use crate::setup::compiler::Compiler;
use crate::setup::local_config::LocalConfig;
use crate::setup::rocksdb::build::{Build, Sources};
use crate::workspace::Workspace;

/// What the programs are built for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A prebuilt shared library will do, until the machine has the static one.
    Tests,
    /// The library has to be static, and to compute checksums in hardware.
    Production,
}

/// The variables that lead the build of `librocksdb-sys` to the library. None if the workspace doesn't use RocksDB, or
/// if the user names another library.
pub(crate) fn find_or_build(
    workspace: &Workspace,
    config: &LocalConfig,
    compiler: &Compiler,
    purpose: Purpose,
) -> Result<Vec<(String, String)>> {
    // This process keeps the variable of the prebuilt library after a change to the static one.
    if config.chosen_by_user("ROCKSDB_LIB_DIR").is_some_and(|dir| !dir.ends_with(prebuilt::LINKS)) {
        return Ok(Vec::new());
    }
    let Some(sys_version) = workspace.locked_version("librocksdb-sys")? else {
        return Ok(Vec::new());
    };
    let dir = cache::dir()?.join(dir_name(&sys_version, compiler));
    if !dir.join(LIBRARY).is_file() {
        let _lock = cache::lock("rocksdb")?;
        if purpose == Purpose::Tests && std::env::var_os("ROCKSDB_STATIC").is_none() {
            match prebuilt::find_or_install(&sys_version) {
                Ok(dir) => return Ok(vec![("ROCKSDB_LIB_DIR".to_owned(), dir)]),
                Err(error) => eprintln!("No prebuilt RocksDB: {error:#}."),
            }
        }
        if !dir.join(LIBRARY).is_file() {
            build(workspace, config, &dir)?;
        }
    }
    let dir = dir.to_str().context("the cache folder's name is not UTF-8")?;
    Ok(vec![("ROCKSDB_LIB_DIR".to_owned(), dir.to_owned()), ("ROCKSDB_STATIC".to_owned(), "1".to_owned())])
}

/// The name covers all inputs of the build, so that another compiler or flag gets another directory.
fn dir_name(sys_version: &str, compiler: &Compiler) -> String {
    let recipe = format!("{}\n{}\n{}", compiler.version, std::env::consts::ARCH, compiler_flags());
    format!("rocksdb-{sys_version}-{:016x}", fnv1a(recipe.as_bytes()))
}

/// RocksDB checks every record with CRC32C. Without these flags, the checksum is computed in software.
///
/// Packages run on other machines, so the flags don't depend on this CPU. RocksDB detects Arm's extensions at run time, but
/// not those of x86-64, where common virtual CPUs lack PCLMULQDQ.
fn compiler_flags() -> String {
    let mut flags = std::env::var("CXXFLAGS").unwrap_or_default();
    if cfg!(target_arch = "x86_64") {
        flags.push_str(" -msse4.2");
    } else if cfg!(target_arch = "aarch64") {
        flags.push_str(" -march=armv8-a+crc+crypto");
    }
    flags.trim().to_owned()
}

/// Builds the library and keeps the result. If the machine or the compiler can't take the sources in groups, every
/// source is compiled alone.
fn build(workspace: &Workspace, config: &LocalConfig, dir: &Path) -> Result<()> {
    let version = workspace.locked_version("rocksdb")?.context("librocksdb-sys is locked, rocksdb is not")?;
    let work = beside(dir, "build");
    let lock = workspace.root().join("Cargo.lock");
    let flags = compiler_flags();
    let build = Build { work: &work, version: &version, lock: &lock, config, flags: &flags };
    let alone = Sources::Single { jobs: memory::compilers(SOURCE_BYTES).unwrap_or(1) };
    let out = match memory::compilers(grouped_sources::COMPILER_BYTES) {
        Some(jobs) => build.run(Sources::Grouped { jobs }).or_else(|error| {
            eprintln!("RocksDB's sources did not build in groups, so each is compiled alone:\n{error:#}");
            build.run(alone)
        })?,
        None => build.run(alone)?,
    };
    let fresh = beside(dir, "new");
    fs::create_dir_all(&fresh)?;
    fs::copy(out.join(LIBRARY), fresh.join(LIBRARY))
        .with_context(|| format!("the build left no {LIBRARY} in {}", out.display()))?;
    fs::rename(&fresh, dir).with_context(|| format!("can't create {}", dir.display()))?;
    fs::remove_dir_all(&work).with_context(|| format!("can't clear {}", work.display()))?;
    Ok(())
}

/// A path beside `dir`: the library's directory gets its name only when complete.
fn beside(dir: &Path, purpose: &str) -> PathBuf {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    dir.with_file_name(format!("{name}.{purpose}"))
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

const LIBRARY: &str = "librocksdb.a";

/// The most memory that a compiler needs for a single source.
const SOURCE_BYTES: u64 = 1 << 30;

#[cfg(test)]
mod tests {
    use super::{Compiler, dir_name, fnv1a};

    #[test]
    fn another_compiler_gets_another_directory() {
        let [old, new] = ["g++ 12.2.0", "g++ 13.1.0"].map(|version| Compiler { version: version.to_owned() });
        assert_ne!(dir_name("0.19.0+11.8.1", &old), dir_name("0.19.0+11.8.1", &new));
        assert_eq!(dir_name("0.19.0+11.8.1", &old), dir_name("0.19.0+11.8.1", &old));
    }

    #[test]
    fn the_digest_is_fnv_1a() {
        assert_eq!(fnv1a(b"a"), 0xaf63_dc4c_8601_ec8c);
    }
}
