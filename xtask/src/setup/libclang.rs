//! Finds libclang, or installs it with the system's package manager or pip.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::advice;
use crate::apt;
use crate::cache;
use crate::process;
use crate::setup::local_config::LocalConfig;

type Variables = Vec<(String, String)>;

/// The variables that lead bindgen to libclang; none if bindgen finds the library by itself.
pub(crate) fn find_or_install(config: &LocalConfig) -> Result<Variables> {
    if config.chosen_by_user("LIBCLANG_PATH").is_some() {
        return Ok(Vec::new());
    }
    if let Some(library) = find_in_system() {
        return Ok(header_variables(&library));
    }
    let wheel = cache::dir()?.join("libclang");
    if let Some(variables) = variables_of_wheel(&wheel) {
        return Ok(variables);
    }
    if apt::install_as_root(advice::LIBCLANG.apt)
        && let Some(library) = find_in_system()
    {
        return Ok(header_variables(&library));
    }
    if install_wheel(&wheel)?
        && let Some(variables) = variables_of_wheel(&wheel)
    {
        return Ok(variables);
    }
    bail!(
        "libclang is needed to build RocksDB's Rust interface, and it could not be installed from here. Install it:\n  \
         {}\nor name the folder of an existing libclang in LIBCLANG_PATH and run this again.",
        advice::install(advice::LIBCLANG)
    )
}

/// The places where bindgen's loader looks by itself.
fn find_in_system() -> Option<PathBuf> {
    let mut dirs: Vec<PathBuf> = Vec::new();
    if let Ok(dir) = process::capture(Command::new("llvm-config").arg("--libdir")) {
        dirs.push(dir.trim().into());
    }
    for parent in ["/usr/lib", "/usr/local/lib", "/opt/homebrew/opt/llvm/lib", "/usr/local/opt/llvm/lib"] {
        dirs.push(parent.into());
        dirs.extend(children(Path::new(parent)).filter(|child| child.is_dir() && is_multiarch(child)));
        dirs.extend(children(Path::new(parent)).filter(|child| is_llvm(child)).map(|child| child.join("lib")));
    }
    dirs.push("/usr/lib64".into());
    dirs.extend(children(Path::new("/usr/lib64")).filter(|child| is_llvm(child)).map(|child| child.join("lib64")));
    dirs.push("/Library/Developer/CommandLineTools/usr/lib".into());
    dirs.push("/Applications/Xcode.app/Contents/Developer/Toolchains/XcodeDefault.xctoolchain/usr/lib".into());
    dirs.iter().find_map(|dir| library_in(dir))
}

fn library_in(dir: &Path) -> Option<PathBuf> {
    let mut found: Vec<PathBuf> = children(dir)
        .filter(|path| path.is_file())
        .filter(|path| {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            name == "libclang.dylib"
                || name == "libclang.so"
                || name.starts_with("libclang.so.")
                || (name.starts_with("libclang-") && name.contains(".so") && !name.starts_with("libclang-cpp"))
        })
        .collect();
    found.sort();
    found.into_iter().next()
}

fn is_llvm(dir: &Path) -> bool {
    dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with("llvm"))
}

fn is_multiarch(dir: &Path) -> bool {
    dir.file_name().is_some_and(|name| name.to_string_lossy().contains("-linux-"))
}

fn children(dir: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// libclang without its own headers (a runtime package alone) needs to borrow the compiler's.
fn header_variables(library: &Path) -> Variables {
    let dir = fs::canonicalize(library).ok().and_then(|path| path.parent().map(Path::to_owned)).unwrap_or_default();
    let of_llvm = children(Path::new("/usr/lib")).filter(|child| is_llvm(child)).map(|child| child.join("lib"));
    let has_headers = std::iter::once(dir)
        .chain(of_llvm)
        .flat_map(|dir| children(&dir.join("clang")).collect::<Vec<_>>())
        .any(|version| version.join("include/stdbool.h").is_file());
    if has_headers || cfg!(target_os = "macos") { Vec::new() } else { compiler_headers() }
}

fn compiler_headers() -> Variables {
    let compiler = std::env::var("CC").unwrap_or_else(|_| "cc".to_owned());
    match process::capture(Command::new(compiler).arg("-print-file-name=include")) {
        Ok(dir) => vec![("BINDGEN_EXTRA_CLANG_ARGS".to_owned(), format!("-I{}", dir.trim()))],
        Err(_) => Vec::new(),
    }
}

/// The wheel has only the library, 24 MB, and needs no permission.
fn install_wheel(dir: &Path) -> Result<bool> {
    let _lock = cache::lock("libclang")?;
    eprintln!("libclang is missing: fetching {WHEEL} with pip into {}.", dir.display());
    let mut pip = Command::new("python3");
    pip.args(["-m", "pip", "install", "--quiet", "--only-binary=:all:", "--no-deps", "--upgrade", "--target"]);
    Ok(pip.arg(dir).arg(WHEEL).status().is_ok_and(|status| status.success()))
}

fn variables_of_wheel(dir: &Path) -> Option<Variables> {
    let native = dir.join("clang/native");
    library_in(&native)?;
    let mut variables = vec![("LIBCLANG_PATH".to_owned(), native.to_str()?.to_owned())];
    variables.extend(compiler_headers());
    Some(variables)
}

const WHEEL: &str = "libclang==18.1.1";
