//! An isolated copy of `deploy`, and the commands that run in it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use xtask::workspace::Workspace;

use crate::containers::engine::{self, Engine};
use crate::containers::exits::Exits;
use crate::containers::{image, isolation, page};

pub(crate) const MEMBERS: [&str; 3] = ["node-1", "node-2", "node-3"];

/// The Compose project of a run.
pub(crate) struct Project<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) exits: Exits,
    /// The CIDs of all blocks that the cluster has acknowledged.
    pub(crate) acknowledged: Vec<String>,
    /// The roots of all pins that the cluster has acknowledged.
    pub(crate) pinned: Vec<String>,
    directory: PathBuf,
    page: String,
}

impl<'a> Project<'a> {
    /// Copies the files, limits the memory of `node-2`, and verifies the isolation on containers that never start.
    pub(crate) fn prepare(workspace: &Workspace, engine: &'a Engine) -> Result<Self> {
        let source = workspace.root().join("deploy");
        let directory = engine.directory.join("deploy");
        fs::create_dir(&directory)?;
        fs::copy(source.join("compose.tls.yaml"), directory.join("compose.tls.yaml"))?;
        let compose = isolation::apply(&fs::read_to_string(source.join("compose.yaml"))?)?;
        fs::write(directory.join("compose.yaml"), compose)?;
        let page = fs::read_to_string(workspace.root().join(page::PATH))?;
        let exits = Exits::watch(engine)?;
        let project = Self { engine, exits, acknowledged: Vec::new(), pinned: Vec::new(), directory, page };
        project.edit("\nname: blockraft\n", &format!("\nname: {}\n", engine.name))?;
        project.edit("localhost/blockraft", &engine.name)?;
        let command = "    command: [serve, --name, node-2]\n";
        project.edit(command, &format!("{command}    mem_limit: 1g\n    memswap_limit: 1g\n"))?;
        project.select(image::OLD)?;

        project.run("mkdir -p secrets/tls && touch secrets/cluster")?;
        for overlay in ["", "--file compose.tls.yaml"] {
            project.run(&format!("docker compose --file compose.yaml {overlay} create"))?;
            isolation::verify(engine)?;
        }
        project.run("docker compose down --volumes && rm -r secrets")?;
        Ok(project)
    }

    /// Replaces text in the copy of `compose.yaml`.
    pub(crate) fn edit(&self, from: &str, to: &str) -> Result<()> {
        let file = self.directory.join("compose.yaml");
        Ok(fs::write(&file, page::replace(&fs::read_to_string(&file)?, from, to)?)?)
    }

    /// Has the effect of the page's `docker build`: new containers get the image with `tag`.
    pub(crate) fn select(&self, tag: &str) -> Result<()> {
        self.run(&format!("docker tag $RUN:{tag} $RUN")).map(drop)
    }

    pub(crate) fn shell(&self, script: &str) -> Command {
        let mut shell = self.engine.shell(script);
        shell.current_dir(&self.directory);
        shell
    }

    /// Runs `script`, which must succeed, and returns its standard output.
    pub(crate) fn run(&self, script: &str) -> Result<String> {
        Ok(engine::finish(&mut self.shell(script), script)?.0)
    }

    /// Runs the commands of a section of the page. Prints and returns their output, except for Compose's progress.
    pub(crate) fn follow(&self, heading: &str) -> Result<String> {
        let mut transcript = String::new();
        for command in page::commands(&self.page, heading)? {
            println!("$ {command}");
            let (output, errors) = engine::finish(&mut self.shell(&page::localise(&command)), &command)?;
            for line in errors.lines().chain(output.lines()).filter(|line| !line.contains(&self.engine.name)) {
                println!("{line}");
                transcript.extend([line, "\n"]);
            }
        }
        isolation::verify(self.engine)?;
        Ok(transcript)
    }

    /// A field of a member's container, as a template of `docker inspect` selects it.
    pub(crate) fn inspect(&self, member: &str, template: &str) -> Result<String> {
        Ok(self.run(&format!("docker inspect --format '{template}' $RUN-{member}-1"))?.trim().to_owned())
    }

    pub(crate) fn wait_until_healthy(&self) -> Result<()> {
        self.run("docker compose exec node-1 blockraft status --check --wait 180").map(drop)
    }

    /// Stops all members, and checks every exit of the run.
    pub(crate) fn stop(&self) -> Result<()> {
        self.run("docker compose stop")?;
        self.exits.check_all()
    }

    pub(crate) fn save_logs(&self) {
        if let Err(error) = self.run("docker compose logs --no-color > ../members.log") {
            eprintln!("{error:#}");
        }
    }
}
