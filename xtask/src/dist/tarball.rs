//! The tarball, for any Linux with a C library as new as this machine's.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::dist::files::Files;
use crate::dist::program::Program;
use crate::dist::release::Release;
use crate::process;

/// Makes the tarball in `dir`, with `scratch` for temporary files.
pub(crate) fn make(
    release: &Release,
    program: &Program,
    manual: &Files,
    texts: &Files,
    scratch: &Path,
    dir: &Path,
) -> Result<PathBuf> {
    let name = format!("blockraft-{}-{}-linux", release.version, std::env::consts::ARCH);
    let mut files = Files::default();
    let root = Path::new(&name);
    files.add_program(root.join("bin/blockraft"), program.bytes.clone());
    for (path, bytes) in manual.iter().chain(texts.iter()) {
        files.add(root.join(path), bytes);
    }
    let staged = scratch.join("tarball");
    files.write(&staged)?;
    let tarball = dir.join(format!("{name}.tar.xz"));
    let mut tar = Command::new("tar");
    tar.arg("--create").arg("--file").arg(&tarball).arg("--directory").arg(&staged);
    tar.args(["--sort=name", "--format=gnu", "--owner=0", "--group=0", "--numeric-owner", "--use-compress-program"]);
    // With several threads, the compressed bytes depend on the number of cores.
    tar.arg("xz --threads=1").arg(format!("--mtime=@{}", release.time)).arg(&name);
    process::capture(&mut tar)?;
    Ok(tarball)
}
