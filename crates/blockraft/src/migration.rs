//! Takes blocks and pins over from Kubo and IPFS Cluster: `blockraft import --from`.

use std::path::Path;

use blockraft_server::typed;

use crate::exit::{Exit, Failure};
use crate::migration::carrier::Carrier;
use crate::migration::kubo::Pins;
use crate::migration::remainder::Keys;
use crate::output::Output;

pub(crate) mod carrier;
mod comparison;
mod descent;
mod flatfs;
pub(crate) mod folders;
mod foreign_pin;
mod json_objects;
mod kubo;
mod pin_list;
mod pinset;
pub(crate) mod remainder;
mod rpc;
mod sources;

/// Takes over a pinset from several running Kubos, all pins of one, or the blocks of a repository on the disk.
pub(crate) async fn run(
    carrier: &Carrier<'_>,
    sources: &[String],
    pinset: Option<&Path>,
    keys: Keys,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let mut rpcs = Vec::new();
    for from in sources {
        let from = typed::path(from).map_err(|error| Failure::usage(format!("--from: {error}")))?;
        let from = &*from.to_string_lossy();
        if from.contains("://") {
            rpcs.push(rpc::Rpc::new(from)?);
            if from.contains('@') {
                output.warn("the user name and the password in the address aren't sent");
            }
        } else if from.starts_with("/ip4/") || from.starts_with("/ip6/") || from.starts_with("/dns") {
            let hint = "write the address as http://127.0.0.1:5001";
            return Err(Failure::usage(format!("{from} is a multiaddr, but an HTTP URL is required")).hint(hint));
        } else if sources.len() == 1 && pinset.is_none() {
            return flatfs::run(carrier, Path::new(from), keys, output).await;
        } else {
            let hint = "start Kubo with `ipfs daemon --offline`, and name its address, such as http://127.0.0.1:5001";
            return Err(
                Failure::usage("a repository path can't be combined with --pinset or with other sources").hint(hint)
            );
        }
    }
    let pins = match (pinset, rpcs.as_slice()) {
        (Some(path), _) => Pins::Pinset(path),
        (None, [rpc]) => Pins::Kubo(rpc),
        (None, _) => {
            let hint = "for Kubos outside of an IPFS Cluster, run the command once for each";
            return Err(Failure::usage("several sources need --pinset").hint(hint));
        }
    };
    Box::pin(kubo::run(carrier, &rpcs, pins, keys, output)).await
}
