//! The Debian package, made with `dpkg-deb`.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use anyhow::{Context, Result, ensure};

use crate::apt;
use crate::dist::files::{Files, is_document};
use crate::dist::program::Program;
use crate::dist::release::Release;
use crate::process;

/// Makes the package in `dir`, with `scratch` for temporary files.
pub(crate) fn make(
    release: &Release,
    program: &Program,
    manual: &Files,
    texts: &Files,
    scratch: &Path,
    dir: &Path,
) -> Result<PathBuf> {
    let mut files = contents(program, manual, texts)?;
    let bytes: usize = files.iter().map(|(_, bytes)| bytes.len()).sum();
    let architecture = process::capture(Command::new("dpkg").arg("--print-architecture"))?.trim().to_owned();
    let libraries = libraries(program, scratch)?;
    let control = format!(
        "Package: blockraft\nVersion: {}\nArchitecture: {architecture}\nMaintainer: {MAINTAINER}\n\
         Installed-Size: {}\nDepends: {libraries}, passwd\nSection: database\nPriority: optional\n\
         Description: {DESCRIPTION}\n",
        release.version,
        bytes.div_ceil(1024),
    );
    files.add("DEBIAN/control", control);
    files.add_program("DEBIAN/postinst", include_str!("debian/postinst"));
    files.add_program("DEBIAN/prerm", include_str!("debian/prerm"));
    files.add_program("DEBIAN/postrm", include_str!("debian/postrm"));
    let staged = scratch.join("debian");
    files.write(&staged)?;

    let package = dir.join(format!("blockraft_{}_{architecture}.deb", release.version));
    let mut dpkg = Command::new("dpkg-deb");
    // With several threads, the compressed bytes depend on the number of cores.
    dpkg.env("SOURCE_DATE_EPOCH", &release.time).env("DPKG_DEB_THREADS_MAX", "1");
    dpkg.args(["--root-owner-group", "-Zxz", "--build"]).arg(&staged).arg(&package);
    process::capture(&mut dpkg)?;
    Ok(package)
}

/// The files of the package, where Debian's policy wants them.
fn contents(program: &Program, manual: &Files, texts: &Files) -> Result<Files> {
    let mut files = Files::default();
    files.add_program("usr/bin/blockraft", program.bytes.clone());
    for (completions, drop_in) in [
        ("completions/blockraft.bash", "usr/share/bash-completion/completions/blockraft"),
        ("completions/_blockraft", "usr/share/zsh/vendor-completions/_blockraft"),
        ("completions/blockraft.fish", "usr/share/fish/vendor_completions.d/blockraft.fish"),
    ] {
        files.add(drop_in, manual.get(completions)?);
    }
    for (path, page) in manual.iter().filter(|(path, _)| path.starts_with("man1")) {
        files.add(Path::new("usr/share/man").join(path).with_extension("1.gz"), gzip(page)?);
    }
    let documentation = Path::new("usr/share/doc/blockraft");
    for (path, text) in texts.iter().filter(|(path, _)| is_document(path)) {
        files.add(documentation.join(path), text);
    }
    for name in ["alerts.yml", "dashboard.json"] {
        files.add(documentation.join(name), texts.get(name)?);
    }
    files.add(documentation.join("THIRD-PARTY-LICENSES.gz"), gzip(texts.get("THIRD-PARTY-LICENSES")?)?);
    let licences = [texts.get("LICENSE-MIT")?, texts.get("LICENSE-APACHE")?];
    let head = "blockraft is licensed under MIT or Apache-2.0, as you choose. THIRD-PARTY-LICENSES.gz has the licences\n\
                of all libraries that are linked into the program.\n\n";
    files.add(documentation.join("copyright"), [head.as_bytes(), &licences.join(&b"\n"[..])].concat());

    let unit = texts.get("blockraft.service")?;
    files.add("usr/lib/systemd/system/blockraft.service", unit);
    let drop_in = "usr/lib/systemd/system/blockraft.service.d/10-package.conf";
    files.add(drop_in, program_of_package(std::str::from_utf8(unit)?)?);
    Ok(files)
}

/// An addition to the unit: the unit names the program where users install it by hand, and a package may not put
/// anything there.
fn program_of_package(unit: &str) -> Result<String> {
    let start = unit.lines().find(|line| line.starts_with("ExecStart=")).context("the unit starts no program")?;
    let start = start.replace("/usr/local/bin/", "/usr/bin/");
    ensure!(start.starts_with("ExecStart=/usr/bin/blockraft "), "the unit starts another program: {start}");
    // systemd appends a second ExecStart to the first, unless an empty one stands between them.
    Ok(format!("# The package has the program in /usr/bin.\n[Service]\nExecStart=\n{start}\n"))
}

/// The packages of the shared libraries that the program needs, with versions, as `Depends` names them.
fn libraries(program: &Program, scratch: &Path) -> Result<String> {
    if !process::exists("dpkg-shlibdeps") {
        ensure!(apt::install_as_root("dpkg-dev"), "dpkg-shlibdeps is missing; try: sudo apt-get install dpkg-dev");
    }
    // The tool wants to stand in the sources of a package.
    let dir = scratch.join("sources");
    fs::create_dir_all(dir.join("debian"))?;
    fs::write(dir.join("debian/control"), "Source: blockraft\n\nPackage: blockraft\nArchitecture: any\n")?;
    let mut tool = Command::new("dpkg-shlibdeps");
    let said = process::capture(tool.current_dir(&dir).arg("-O").arg(&program.path))?;
    let libraries = said.lines().find_map(|line| line.strip_prefix("shlibs:Depends="));
    Ok(libraries.context("dpkg-shlibdeps names no libraries")?.to_owned())
}

/// Compresses without name and time, so that the same input gives the same output.
fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut gzip = Command::new("gzip");
    let mut gzip = gzip.args(["-9", "--no-name"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut input = gzip.stdin.take().context("standard input was piped above")?;
    let output = thread::scope(|scope| {
        scope.spawn(move || input.write_all(bytes));
        gzip.wait_with_output()
    })?;
    ensure!(output.status.success(), "gzip ended with {}", output.status);
    Ok(output.stdout)
}

const MAINTAINER: &str = "The blockraft developers <root@localhost>";

const DESCRIPTION: &str = "replicated, content-addressed block store\n \
    One virtual IPFS node made of many machines, which Raft keeps consistent.\n .\n \
    The service blockraft is installed, and neither enabled nor started.";

#[cfg(test)]
mod tests {
    use super::{gzip, program_of_package};

    #[test]
    fn the_unit_starts_the_program_of_the_package() {
        let unit = "[Service]\nExecStart=/usr/local/bin/blockraft serve --data /data\n";
        let addition = program_of_package(unit).unwrap();
        assert!(addition.ends_with("ExecStart=\nExecStart=/usr/bin/blockraft serve --data /data\n"), "{addition}");
        assert!(program_of_package("ExecStart=/opt/blockraft serve\n").is_err());
    }

    #[test]
    fn the_same_bytes_are_compressed_to_the_same_bytes() {
        assert_eq!(gzip(b"page").unwrap(), gzip(b"page").unwrap());
    }
}
