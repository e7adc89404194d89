//! `blockraft secret`.

use std::path::PathBuf;

use blockraft_server::ClusterSecret;
use blockraft_server::certificates::CaDirectory;
use blockraft_transport_quic::pki::files::write_secret;
use clap::Args;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::{key_file, value_parsers};

/// Make the secret with which members form a cluster on empty volumes.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct SecretArguments {
    /// Write to this new file, readable only by its owner, instead of to standard output
    #[arg(long, visible_alias = "output", value_name = "FILE", value_parser = value_parsers::path())]
    out: Option<PathBuf>,
    /// Output the secret of an existing cluster, read from a member's volume or from the directory that `init` created
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    ca: Option<PathBuf>,
}

pub(crate) fn run(arguments: &SecretArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let secret = match &arguments.ca {
        Some(ca) => ClusterSecret::of(CaDirectory::open(ca).map_err(|error| CommandError::certificate(&error))?),
        None => ClusterSecret::generate().map_err(|error| CommandError::failed("making a secret", &error))?,
    };
    let cluster = secret.cluster().to_string();
    let text = secret.to_text();
    match &arguments.out {
        None => {
            key_file::restrict_stdout()?;
            output.line(text.trim_end(), || json!({ "cluster": cluster, "secret": text }))?;
        }
        Some(out) => {
            let file = out.display().to_string();
            write_secret(out, text.as_bytes())
                .map_err(|error| CommandError::failed(format_args!("writing {file}"), &error))?;
            output.line(
                format_args!("wrote the secret of cluster {cluster} to {file}"),
                || json!({ "cluster": cluster, "file": file }),
            )?;
        }
    }
    Ok(CliExitCode::Done)
}

const AFTER_HELP: &str = "\
Example, with the second command on each of the three hosts:
  blockraft secret --out cluster.secret
  blockraft serve --data /srv/blockraft --secret-file cluster.secret \\
      --name db-1 --members db-1:4001,db-2:4001,db-3:4001

Anyone who has the secret can read, change and delete all data. Use a different
secret for each cluster.

JSON: {\"cluster\", \"secret\"}, or {\"cluster\", \"file\"} with --out";
