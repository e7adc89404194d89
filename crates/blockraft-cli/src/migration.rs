//! Migrates blocks and pins from Kubo and IPFS Cluster: `blockraft import --from`.
//!
//! A migration processes 32 pins at a time, and keeps the pin list in a temporary file. In memory, it holds at most 96
//! blocks, the links still to follow, the hashes of skipped blocks, and a hash and expiry per pin.

use std::path::Path;

use blockraft_server::internal::typed;

use crate::exit::{CliExitCode, CommandError};
use crate::migration::block_copier::BlockCopier;
use crate::migration::kubo::PinListSource;
use crate::migration::not_migrated::KeyMigrationReporting;
use crate::output::Output;

pub(crate) mod block_copier;
mod comparison;
pub(crate) mod credentials;
mod dag_copier;
pub(crate) mod denylists;
mod flatfs;
mod foreign_pin;
mod json_objects;
mod keep_list;
mod kubo;
pub(crate) mod mfs;
pub(crate) mod not_migrated;
mod pin_list;
mod pinset;
mod preview;
mod rpc;
mod sources;

/// Migrates a pinset from several running Kubo nodes, all pins of one node, or the blocks of a repository on disk.
pub(crate) async fn run(
    copier: &BlockCopier<'_>,
    sources: &[String],
    pinset: Option<&Path>,
    keys: KeyMigrationReporting,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let mut rpcs = Vec::new();
    for from in sources {
        let from = typed::path(from).map_err(|error| CommandError::usage(format!("--from: {error}")))?;
        let from = &*from.to_string_lossy();
        if from.contains("://") {
            rpcs.push(rpc::KuboRpc::new(from)?);
        } else if let Some(failure) = other_address(from).filter(|_| !matches!(Path::new(from).try_exists(), Ok(true)))
        {
            return Err(failure);
        } else if sources.len() == 1 && pinset.is_none() {
            return flatfs::run(copier, Path::new(from), keys, output).await;
        } else {
            let hint = "start Kubo with `ipfs daemon --offline`, and name its address, such as http://127.0.0.1:5001";
            return Err(CommandError::usage("a repository path can't be combined with --pinset or with other sources")
                .hint(hint));
        }
    }
    let pins = match (pinset, rpcs.as_slice()) {
        (Some(path), _) => PinListSource::Pinset(path),
        (None, [rpc]) => PinListSource::Kubo(rpc),
        (None, _) => {
            let hint = "for Kubos outside of an IPFS Cluster, run the command once for each";
            return Err(CommandError::usage("several sources need --pinset").hint(hint));
        }
    };
    if keys == KeyMigrationReporting::Unreported {
        output.warn(not_migrated::INVISIBLE_OVER_RPC);
    }
    Box::pin(kubo::run(copier, &rpcs, pins, keys, output)).await
}

/// Returns the error for a `--from` address that isn't a URL. The message doesn't quote the address, which may contain
/// a password.
fn other_address(from: &str) -> Option<CommandError> {
    let as_url = "write the address as a URL, such as http://127.0.0.1:5001";
    let has_port = |(_, port): (&str, &str)| port.parse::<u16>().is_ok();
    let (form, hint) = if from.starts_with("/unix/") {
        ("a Unix socket address", "add a TCP address to Kubo's Addresses.API, and pass it as http://HOST:PORT")
    } else if ["/ip4/", "/ip6/", "/dns"].iter().any(|start| from.starts_with(start)) {
        ("a multiaddr", as_url)
    } else if from.split('/').next()?.rsplit_once(':').is_some_and(has_port) {
        ("an address without http://", as_url)
    } else {
        return None;
    };
    Some(CommandError::usage(format!("--from: this is {form}, but an HTTP URL is required")).hint(hint))
}
