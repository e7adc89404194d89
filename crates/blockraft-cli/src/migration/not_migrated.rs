//! Warns of what isn't migrated: keys, settings, access restrictions, and a Kubo's content outside the pinset.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_input::escape::escaped;
use blockraft_input::text;
use futures::future::join_all;
use multibase::Base;
use serde_json::Value;
use tokio::time::timeout;

use crate::exit::{CommandError, causes};
use crate::kubo_keys::LEFT_BEHIND;
use crate::migration::foreign_pin::ForeignPin;
use crate::migration::pin_list::PinList;
use crate::migration::rpc::{KuboRpc, RpcError};
use crate::output::Output;

/// Whether the source's keys are already reported by `--keys`, which applies only to a migration from a single source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyMigrationReporting {
    Reported,
    Unreported,
}

/// Warns of what isn't migrated from running Kubo nodes.
pub(crate) async fn of_kubos(
    rpcs: &[KuboRpc],
    pinset: Option<&mut PinList>,
    keys: KeyMigrationReporting,
    output: &Output,
) -> Result<(), CommandError> {
    let roots = pinset.map(PinsetRoots::of).transpose()?;
    let checks = join_all(rpcs.iter().map(|rpc| of_kubo(rpc, roots.as_ref(), keys, output))).await;
    for (rpc, check) in rpcs.iter().zip(checks) {
        if let Err(reason) = check {
            output.warn(format_args!("{} may have more data that is not migrated: {reason}", rpc.address));
        }
    }
    Ok(())
}

async fn of_kubo(
    rpc: &KuboRpc,
    roots: Option<&PinsetRoots>,
    keys: KeyMigrationReporting,
    output: &Output,
) -> Result<(), String> {
    let source = &rpc.address;
    let told = |error: RpcError| causes(&error);
    let asking = async { tokio::join!(rpc.json("key/list"), rpc.json("config?arg=Import")) };
    let (listed, settings) = timeout(RESPONSE_TIMEOUT, asking).await.map_err(|_| "it doesn't respond")?;
    let listed = listed.map(|listed| {
        let names = listed["Keys"].as_array().into_iter().flatten().filter_map(|key| key["Name"].as_str());
        warn_of_keys(source, &names.map(str::to_owned).collect::<Vec<_>>(), keys, output);
    });
    let settings = match settings {
        // Not an error: old Kubo versions don't have the requested config section.
        Err(RpcError::Refused { status: 500, message }) if message.contains("to get config value") => Ok(()),
        settings => settings.map(|settings| warn_of_settings(source, &settings["Value"], output)),
    };
    if let Some(roots) = roots {
        if let Some(root) = rpc.mutable_root().await.map_err(told)? {
            output.warn(format_args!("{source}: MFS (`ipfs files`) is not migrated; its root is {root}"));
        }
        let mut pins = PinList::of_kubo(rpc).await.map_err(told)?;
        for pin in pins.read().map_err(|failure| failure.message)? {
            let pin = pin.map_err(|failure| failure.message)?;
            if roots.hashes.binary_search(&roots.hash(&pin)).is_err() {
                output.warn(format_args!("{source}: {} isn't in the pinset, and stays behind", escaped(&pin.cid)));
            }
        }
    }
    listed.and(settings).map_err(told)
}

/// Warns that the repository's `swarm.key` isn't migrated. That private network key is what keeps Kubo from serving its
/// content to everyone.
pub(crate) fn of_restrictions(repository: &Path, output: &Output) {
    let key = repository.join("swarm.key");
    let shown = escaped(key.display());
    match key.symlink_metadata() {
        Ok(_) => output.warn(format_args!(
            "{shown} is not migrated: set swarm_key_file on every member with a swarm, or any peer can read the shared \
             content"
        )),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
        Err(error) => output.warn(format_args!("{shown} was not checked, and is not migrated: {error}")),
    }
}

/// Warns of what isn't migrated from the Kubo repository at `repository`. Returns whether the repository may keep
/// blocks outside its block directory, as with Kubo's filestore.
pub(crate) fn of_repository(repository: &Path, keys: KeyMigrationReporting, output: &Output) -> bool {
    of_restrictions(repository, output);
    let source = escaped(repository.display()).to_string();
    let mut has_filestore = false;
    let mut check = || -> io::Result<()> {
        let config = text::read(File::open(repository.join("config"))?, text::BYTES_MAX)?;
        let config: Value = serde_json::from_str(&config)?;
        warn_of_settings(&source, &config["Import"], output);
        has_filestore = ["FilestoreEnabled", "UrlstoreEnabled"].iter().any(|key| config["Experimental"][key] == true);
        let mut names = vec!["self".to_owned()];
        let keystore = repository.join("keystore");
        for file in keystore.try_exists()?.then(|| fs::read_dir(keystore)).transpose()?.into_iter().flatten() {
            let file = file?.file_name().to_string_lossy().into_owned();
            let name = file.strip_prefix("key_").and_then(|name| Base::Base32Lower.decode(name).ok());
            names.push(name.map_or(file, |name| String::from_utf8_lossy(&name).into_owned()));
        }
        warn_of_keys(&source, &names, keys, output);
        Ok(())
    };
    if let Some(error) = check().err().filter(|error| error.kind() != ErrorKind::NotFound) {
        output.warn(format_args!("{source} may have keys, settings and a filestore that are not migrated: {error}"));
    }
    if has_filestore {
        let advice = "start Kubo, and import from its RPC address";
        output.warn(format_args!("{source}: the filestore (`ipfs add --nocopy`) is not migrated from disk; {advice}"));
    }
    has_filestore
}

fn warn_of_keys(source: &str, names: &[String], keys: KeyMigrationReporting, output: &Output) {
    if keys == KeyMigrationReporting::Unreported && !names.is_empty() {
        let names = escaped(names.join(", "));
        output.warn(format_args!("{source} has the keys {names}; {LEFT_BEHIND}"));
    }
}

fn warn_of_settings(source: &str, import: &Value, output: &Output) {
    let shapes_cids = |key: &str| !key.starts_with("Batch") && !key.starts_with("FastProvide");
    let set = import.as_object().into_iter().flatten().filter(|(key, value)| shapes_cids(key) && !value.is_null());
    let set: Vec<String> = set.map(|(key, value)| format!("{key}={value}").replace('"', "")).collect();
    if !set.is_empty() {
        let advice = format!("for the same CIDs from `ipfs add`, give each member http_add_defaults = {set:?}");
        output.warn(format_args!("{source}: the Import settings are not migrated; {advice}"));
    }
}

/// The set of a pinset's root CIDs, stored as 8-byte hashes.
#[derive(Default)]
struct PinsetRoots {
    hasher: RandomState,
    /// The hashes of the roots, sorted.
    hashes: Vec<u64>,
}

impl PinsetRoots {
    fn of(pins: &mut PinList) -> Result<Self, CommandError> {
        let mut roots = Self::default();
        roots.hashes = pins.read()?.map(|pin| pin.map(|pin| roots.hash(&pin))).collect::<Result<_, _>>()?;
        roots.hashes.sort_unstable();
        Ok(roots)
    }

    /// Hashes the pin's root. The hash is the same for all CID versions and encodings of that root.
    fn hash(&self, pin: &ForeignPin) -> u64 {
        let root = pin.cid.parse::<Cid>();
        self.hasher.hash_one(root.as_ref().map(|root| (root.codec(), root.target())).map_err(|_| &pin.cid))
    }
}

/// The warning for a migration that can't read Kubo's repository on disk, and so can't see its swarm key or denylists.
pub(super) const INVISIBLE_OVER_RPC: &str =
    "swarm.key and denylists are not checked or migrated; if Kubo has them, set swarm_key_file and http_denylist first";

/// The timeout for the requests that read a Kubo node's key list and import settings.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
