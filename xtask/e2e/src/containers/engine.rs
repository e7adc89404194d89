//! The Docker engine with Compose 2, and the removal of everything that a run made there.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use xtask::{cache, process, tool};

/// Runs shell commands that use `docker`.
pub(crate) struct Engine {
    /// The name of the Compose project and of the images' repository. No other run has it.
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
    /// Cleans up when its input closes, so also after this process is killed.
    janitor: Child,
}

impl Engine {
    /// Fails if no engine responds. The run's files go into `directory`.
    pub(crate) fn connect(directory: &Path) -> Result<Self> {
        let mut version = Command::new("docker");
        version.env("DOCKER_CONFIG", directory.join("docker")).args(["version", "--format", "{{.Server.Version}}"]);
        let version = process::capture(&mut version).context(
            "this test needs a local Docker engine: install and start one, and let this user access its socket, \
             or name the socket in DOCKER_HOST",
        )?;
        println!("Docker Engine {}, Compose {COMPOSE}", version.trim());
        let plugins = directory.join("docker/cli-plugins");
        fs::create_dir_all(&plugins)?;
        symlink(install_compose()?, plugins.join("docker-compose"))?;

        let seconds = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let name = format!("blockraft-test-{seconds}-{}", std::process::id());
        let mut janitor = shell(&name, directory, CLEAN_UP);
        let janitor = janitor.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        Ok(Self { name, directory: directory.to_owned(), janitor })
    }

    /// A shell for `script`, in which `$RUN` is the run's name and `$SCRATCH` its directory.
    pub(crate) fn shell(&self, script: &str) -> Command {
        shell(&self.name, &self.directory, script)
    }

    /// Pulls `image`, and has it removed at the end of the run.
    pub(crate) fn pull(&self, image: &str) -> Result<()> {
        self.run(&format!("docker pull {image}"))?;
        Ok(writeln!(self.janitor.stdin.as_ref().context("the janitor has no input")?, "{image}")?)
    }

    /// Runs `script`, which must succeed, and returns its standard output.
    pub(crate) fn run(&self, script: &str) -> Result<String> {
        Ok(finish(&mut self.shell(script), script)?.0)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        drop(self.janitor.stdin.take());
        if !self.janitor.wait().is_ok_and(|status| status.success()) {
            eprintln!("can't remove all containers, volumes, networks and images of {}", self.name);
        }
    }
}

/// Runs the shell of `script`, which must succeed, and returns its standard output and standard error.
pub(crate) fn finish(shell: &mut Command, script: &str) -> Result<(String, String)> {
    let (status, output, errors) = process::outcome(shell, TIMEOUT).with_context(|| format!("`{script}`"))?;
    ensure!(status.success(), "`{script}` failed ({status}):\n{output}{errors}");
    Ok((output, errors))
}

fn shell(name: &str, directory: &Path, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(directory).stdin(Stdio::null());
    // The user's own variables could direct `down --volumes` at a real cluster.
    for (variable, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("COMPOSE_")) {
        shell.env_remove(variable);
    }
    shell.env("DOCKER_CONFIG", directory.join("docker")).env("RUN", name).env("SCRATCH", directory);
    shell
}

/// Installs Compose once per machine, and returns the program.
fn install_compose() -> Result<PathBuf> {
    let _lock = cache::lock("docker-compose")?;
    let prefix = cache::dir()?.join(format!("docker-compose-{COMPOSE}"));
    let program = prefix.join("bin/docker-compose");
    if !program.is_file() {
        ensure!(process::exists("micromamba"), "micromamba is needed to install Compose from conda-forge");
        tool::install_prebuilt("docker-compose", COMPOSE, &prefix)?;
    }
    Ok(program)
}

/// Only root can delete the files of the containers' user, so a container does that. The input names the pulled images.
const CLEAN_UP: &str = r#"
    pulled=$(cat)
    set +e
    ours="--quiet --filter label=com.docker.compose.project=$RUN"
    docker ps --all $ours | xargs -r docker rm --force --volumes || failed=1
    docker volume ls $ours | xargs -r docker volume rm || failed=1
    docker network ls $ours | xargs -r docker network rm || failed=1
    if [ -d srv ]; then
        docker run --rm --network none --user 0 --volume "$SCRATCH/srv:/srv" --entrypoint find "$RUN" /srv -mindepth 1 -delete
    fi
    docker images --format '{{.Repository}}:{{.Tag}}' "$RUN" | xargs -r docker rmi || failed=1
    [ -z "$pulled" ] || docker rmi $pulled || failed=1
    [ -z "$failed" ]
"#;

/// Works with Docker Engine 20.10, which Debian 12 ships.
const COMPOSE: &str = "2.40.1";

const TIMEOUT: Duration = Duration::from_secs(15 * 60);
