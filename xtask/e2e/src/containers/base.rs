//! The base image: the Containerfile's own if it can be pulled, and otherwise one from Debian's packages.

use std::path::PathBuf;

use anyhow::{Context, Result};
use xtask::{apt, cache, process};

use crate::containers::engine::Engine;

/// The base of the Containerfile's last stage.
pub(crate) const REAL: &str = "docker.io/library/debian:bookworm-slim";

pub(crate) struct Base {
    pub(crate) image: String,
    /// The network for building on it. Only the real base has to download packages.
    pub(crate) network: &'static str,
}

pub(crate) fn prepare(engine: &Engine, no_pull: bool) -> Result<Base> {
    if !no_pull {
        match engine.run(&format!("docker image inspect {REAL}")).map(drop).or_else(|_| engine.pull(REAL)) {
            Ok(()) => return Ok(Base { image: REAL.to_owned(), network: "default" }),
            Err(error) => println!("{error:#}"),
        }
    }
    println!("the base image is made from Debian's packages, in place of {REAL}");
    let image = format!("{}:debian", engine.name);
    engine.run(&format!("docker import - {image} < '{}'", tarball(engine)?.display()))?;
    Ok(Base { image, network: "none" })
}

/// Makes the root file system once per machine. It has the packages that the Containerfile installs, and no package
/// sources, so `apt-get` succeeds without a network.
fn tarball(engine: &Engine) -> Result<PathBuf> {
    let _lock = cache::lock("debian-bookworm")?;
    let tarball = cache::dir()?.join("debian-bookworm.tar");
    if !tarball.is_file() {
        if !process::exists("debootstrap") {
            apt::install_as_root("debootstrap");
        }
        let script = format!(
            "debootstrap --variant=minbase --include=ca-certificates,curl bookworm debian
             : > debian/etc/apt/sources.list
             rm -rf debian/var/cache/apt/archives/*.deb debian/var/lib/apt/lists/*
             tar --create --one-file-system --directory debian --file '{0}.new' .
             mv '{0}.new' '{0}'",
            tarball.display()
        );
        engine.run(&script).context("without a registry, the first run needs root and debootstrap")?;
    }
    Ok(tarball)
}
