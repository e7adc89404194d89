//! Builds the Containerfile's last stage around a program that is already compiled. Only image names are changed.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use xtask::workspace::Workspace;

use crate::containers::base::{self, Base};
use crate::containers::engine::{self, Engine};
use crate::containers::page::replace;

/// The tags of the images before and after the upgrade.
pub(crate) const OLD: &str = "old";
pub(crate) const NEW: &str = "new";

pub(crate) fn build(workspace: &Workspace, engine: &Engine, base: &Base, program: &Path, tag: &str) -> Result<()> {
    let text = fs::read_to_string(workspace.root().join("deploy/Containerfile"))?;
    let stage = &text[text.rfind("\nFROM ").context("the Containerfile has no last stage")?..];
    let stage = replace(stage, base::REAL, &format!("{}:{tag}-base", engine.name))?;
    let stage = replace(&stage, "--from=build", &format!("--from={}:{tag}-build", engine.name))?;
    let mut shell = engine.shell(BUILD);
    shell.env("PROGRAM", program).env("TAG", tag).env("STAGE", stage);
    let (version, _) = engine::finish(shell.env("BASE", &base.image).env("NETWORK", base.network), "docker build")?;
    println!("built the {tag} image: {}", version.trim());
    Ok(())
}

/// A program that doesn't start on the base links to libraries of this machine, so the base gets them at the same
/// paths. The label makes the two images differ even if their program is the same.
const BUILD: &str = r#"
    umask 022
    mkdir -p "$TAG/base/libraries" "$TAG/build/src/target/dist" "$TAG/stage"
    cd "$TAG"
    if ! docker run --rm --network none --volume "$PROGRAM:/program:ro" "$BASE" /program --version >&2; then
        for library in $(ldd "$PROGRAM" | grep -o '/[^ ]*'); do
            install -D "$library" "base/libraries$(realpath "$(dirname "$library")")/$(basename "$library")"
        done
    fi
    printf 'FROM %s\nCOPY libraries /\n' "$BASE" > base/Dockerfile
    docker build --quiet --force-rm --network none --tag "$RUN:$TAG-base" base >&2
    install "$PROGRAM" build/src/target/dist/blockraft
    tar --create --directory build src | docker import - "$RUN:$TAG-build" >&2
    printf '%s' "$STAGE" > stage/Dockerfile
    docker build --force-rm --network "$NETWORK" --label "test=$RUN-$TAG" --tag "$RUN:$TAG" stage >&2
    cd .. && rm -r "$TAG"
    docker run --rm --network none "$RUN:$TAG" --version
"#;
