//! Takes blocks and pins over from Kubo: `blockraft import --from`.

use std::path::Path;

use blockraft_client::Client;
use blockraft_server::typed;

use crate::exit::{Exit, Failure};
use crate::output::Output;

mod carrier;
mod flatfs;
pub(crate) mod folders;
mod kubo;
mod pin_list;
mod rpc;

/// Takes over all blocks and pins of a running Kubo, or the blocks of a repository on the disk.
pub(crate) async fn run(client: &Client, from: &str, block_max: usize, output: &mut Output) -> Result<Exit, Failure> {
    let from = typed::path(from).map_err(|error| Failure::usage(format!("--from: {error}")))?;
    let from = &*from.to_string_lossy();
    if from.contains("://") {
        let rpc = rpc::Rpc::new(from)?;
        if from.contains('@') {
            output.warn("the user name and the password in the address aren't sent");
        }
        return kubo::run(client, rpc, block_max, output).await;
    }
    if from.starts_with("/ip4/") || from.starts_with("/ip6/") || from.starts_with("/dns") {
        let hint = "write the address as http://127.0.0.1:5001";
        return Err(Failure::usage(format!("{from} is a multiaddr, and no address for HTTP")).hint(hint));
    }
    flatfs::run(client, Path::new(from), block_max, output).await
}
