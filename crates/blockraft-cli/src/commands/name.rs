//! `blockraft name`.

use std::time::Duration;

use blockraft_client::{IpnsKey, IpnsRecordOptions, KeySet, SELF_KEY, SwarmError, SwarmFailureKind};
use blockraft_input::escape::escaped;
use blockraft_input::{duration, value};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::key::KeyHolderArguments;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::output::Output;
use crate::swarm_failure::{nodes, swarm_failure};
use crate::value_parsers;

/// An IPNS name follows a reference: each `ref set` reaches the IPFS network within seconds.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum NameCommand {
    /// Keep a reference published under an IPNS key. Waits until the DHT or a router has the first record
    Publish(PublishArguments),
    /// Stop publishing under a key. The last record stays valid until it expires
    Unpublish(KeyArguments),
    /// Resolve an IPNS name or a DNSLink domain to a path
    Resolve(ResolveArguments),
}

#[derive(Debug, Args)]
pub(crate) struct PublishArguments {
    /// The name of the reference, as in `blockraft ref set`
    reference: String,
    /// How long each record is valid; 48h by default
    #[arg(short = 't', long, value_name = "TIME", value_parser = parse_time)]
    lifetime: Option<Duration>,
    /// How long resolvers may cache a record; 5m by default, and never longer than its lifetime
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    ttl: Option<Duration>,
    /// The minimum sequence number. Defaults to the Unix time in microseconds
    #[arg(long, value_name = "N")]
    sequence: Option<u64>,
    /// Succeed even if only the cluster's gateways serve the name
    #[arg(long)]
    allow_offline: bool,
    #[command(flatten)]
    key: KeyArguments,
}

#[derive(Debug, Args)]
pub(crate) struct KeyArguments {
    /// The name of the key, as in `blockraft key list`
    #[arg(short, long, value_name = "NAME", value_parser = value_parsers::name::<String>)]
    key: String,
    #[command(flatten)]
    keys: KeyHolderArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ResolveArguments {
    /// The IPNS name or domain, with or without /ipns/, optionally followed by a path
    name: String,
    /// Query the network even if the node has a cached result
    #[arg(short, long)]
    nocache: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: NameCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        NameCommand::Publish(arguments) => {
            arguments.key.keys.with(async |keys| publish(&keys, &arguments, output).await).await?;
        }
        NameCommand::Unpublish(KeyArguments { key, keys }) => {
            let ended = keys.with(async |keys| keys.unpublish(&key).await.map_err(|error| swarm_failure(&error)));
            let IpnsKey { id, .. } = ended.await?;
            output.line(
                escaped(format_args!("{id}  unpublished")),
                || json!({ "id": id, "key": key, "reference": null }),
            )?;
        }
        NameCommand::Resolve(ResolveArguments { name, nocache, connection }) => {
            let client = connection.connect().await?;
            let name = value::clean(&name);
            let resolved = client.resolve_name(name, !nocache).await.map_err(|error| swarm_failure(&error))?;
            output.line(
                escaped(&resolved.path),
                || json!({ "name": name, "path": resolved.path, "ttl": resolved.ttl.as_secs() }),
            )?;
            client.close().await;
        }
    }
    Ok(CliExitCode::Done)
}

async fn publish(keys: &KeySet, arguments: &PublishArguments, output: &mut Output) -> Result<(), CommandError> {
    let PublishArguments { reference, lifetime, ttl, sequence, allow_offline, key: KeyArguments { key, .. } } =
        arguments;
    value_parsers::warn_of_label(reference, output);
    let mut lacking = keys.get(key).map_err(|error| swarm_failure(&error))?.lacking.clone();
    if key != SELF_KEY {
        // Copy the key to the members that lack it. Errors are ignored, because the warning below lists the members
        // that still lack it.
        if let Ok(copied) = keys.copy(key).await {
            lacking.retain(|node| !copied.changed.contains(node));
        }
        let unasked = keys.list().unasked.values().map(|error| format!("a member may lack the key: {}", causes(error)));
        let missing = (!lacking.is_empty()).then(|| format!("the key is missing at {}", nodes(&lacking)));
        for warning in missing.into_iter().chain(unasked) {
            output.warn(escaped(format_args!("{warning}; it gets the key by itself")));
        }
    }
    if ttl.is_some_and(|ttl| lifetime.unwrap_or(DEFAULT_LIFETIME) < ttl) {
        output.warn("--ttl is lowered to the record's lifetime; raise that with --lifetime");
    }
    let mut times = IpnsRecordOptions::default();
    (times.lifetime, times.ttl, times.sequence, times.allows_offline) = (*lifetime, *ttl, *sequence, *allow_offline);
    let IpnsKey { id, .. } = keys.publish(key, reference, times).await.map_err(|error| match &error {
        SwarmError::Failed { fault: SwarmFailureKind::Unreachable, .. } => {
            CommandError { exit: CliExitCode::Unknown, ..swarm_failure(&error) }
                .hint("the reference is published: its record is available once the DHT or a router accepts it")
        }
        SwarmError::Failed { fault: SwarmFailureKind::Absent, .. } => swarm_failure(&error)
            .hint("an IPNS name publishes a reference, not a CID: create one with `blockraft ref set NAME CID`"),
        _ => swarm_failure(&error),
    })?;
    output.line(
        format_args!("{id}  publishes {}", escaped(&reference)),
        || json!({ "id": id, "key": key, "reference": reference }),
    )
}

fn parse_time(text: &str) -> Result<Duration, String> {
    let time = duration::parse(text)?;
    if time.subsec_nanos() == 0 { Ok(time) } else { Err("expected whole seconds".to_owned()) }
}

/// The record lifetime that a node uses without --lifetime.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(48 * 3_600);

const AFTER_HELP: &str = "\
Examples:
  blockraft key gen site
  blockraft ref set www bafybei…
  blockraft name publish --key site www
  blockraft name publish --key site --lifetime 7d --ttl 1m www
  blockraft name resolve k51…
  blockraft name unpublish --key site

Publishing needs the setting `swarm_bootstrap` or `swarm_routers`, unless you
pass --allow-offline. It does not make the content available to IPFS peers: use
`swarm_share` for that. `publish` and `unpublish` require the `admin`
credentials. In a large DHT, `publish` and `resolve` may take a minute longer
than --timeout.

Resolvers use the record with the highest sequence number. `publish` raises it
to the Unix time in microseconds, above Kubo's numbers, and never lowers it.
Publish again after a forced recovery. If an earlier publisher used higher
numbers, pass --sequence, also after each `unpublish`. To migrate back to Kubo,
unpublish the name. Then run `ipfs name publish --sequence N` once, with N above
the number that `ipfs name inspect` shows for the last record.

A published reference's name has at most 100 bytes. If you delete the reference,
the cluster stops resolving the name. Kubo's `ipfs name publish` sets the key's
reference, ipns/KEY by default, and pins nothing. It rejects paths under /ipns/.

JSON: {\"id\": the IPNS name, \"key\", \"reference\": null after unpublish}
JSON of resolve: {\"name\", \"path\", \"ttl\": in seconds}";
