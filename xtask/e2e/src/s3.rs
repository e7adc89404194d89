//! `cargo xtask s3`: the adapter for buckets, a backup, and bad links, against a real S3 server behind a proxy.

mod backup;
pub(crate) mod content;
mod links;
pub(crate) mod objects;
pub(crate) mod server;
pub(crate) mod single_node;
pub(crate) mod tenant;

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{io, thread};

use anyhow::{Context, Result};
use clap::Args;
use xtask::live::programs;
use xtask::live::scratch::Scratch;
use xtask::process;
use xtask::workspace::Workspace;

use crate::s3::server::{BUCKET, Kind, Server, variables};

/// Test the S3 adapter against a real server on loopback
///
/// Runs the object store test suite, wrong settings, a backup, a restore and faulty connections. Needs micromamba.
#[derive(Debug, Args)]
pub(crate) struct S3 {
    /// The server, which micromamba installs from conda-forge
    #[arg(long, value_enum, default_value = "garage")]
    server: Kind,

    /// Check nothing: print the server's variables, and serve until Enter or the end of standard input
    #[arg(long, conflicts_with = "programs")]
    serve: bool,

    /// Run `blockraft` and `examples/check_bucket` from this directory instead of building them
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
}

impl S3 {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let scratch = Scratch::claim(None, "s3")?;
        let server = Server::start(self.server, &scratch.path().join("server"))?;
        if self.serve {
            for (name, value) in variables(server.address()) {
                println!("export {name}={value}");
            }
            println!("# s3://{BUCKET} is ready. Enter stops the server and removes its data.");
            return io::stdin().read_line(&mut String::new()).map(drop).context("can't read standard input");
        }
        let programs = match self.programs {
            Some(dir) => dir.canonicalize().context("can't find the folder of --programs")?,
            None => programs::build_as_tests(workspace, &["--bin=blockraft", "--example=check_bucket"])?,
        };
        let mut check = Command::new(programs.join("examples/check_bucket"));
        check.env_clear().envs(server.variables()).arg(format!("s3://{BUCKET}/the/suite"));
        // Hides the system's certificates, which plain HTTP must not need.
        check.envs(["SSL_CERT_FILE", "SSL_CERT_DIR"].map(|name| (name, scratch.path().join("missing"))));
        if self.server == Kind::Seaweedfs {
            check.arg("--any-region");
        }
        let program = programs.join("blockraft");
        thread::scope(|scope| {
            let links = scope.spawn(|| links::check(&program, &server, scratch.path()));
            process::run(&mut check, CHECK_TIME_MAX)?;
            backup::check(&program, &server, scratch.path())?;
            links.join().ok().context("the cases with bad links panicked")?
        })
    }
}

const CHECK_TIME_MAX: Duration = Duration::from_secs(5 * 60);
