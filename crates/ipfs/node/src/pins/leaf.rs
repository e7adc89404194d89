//! Puts and pins a block without links in one log entry. No import is needed, since the pin holds the block at once.

use blockraft_blocks::{Block, Cid};
use blockraft_catalog::{DagOutcome, PinRoot, RequestCommand};
use blockraft_files::dag::links::{LinksLimits, links};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::PinOptions;

use crate::node::Node;
use crate::node::blocks::driven;
use crate::pins::options::new_pin;
use crate::pins::pin_set::PinSet;

impl PinSet {
    /// A fast path for an upload of one block without links, such as a small file: puts `block` and pins its CID
    /// `root`.
    ///
    /// Returns false if the fast path doesn't apply, or the pin is refused. Then use [`blockraft_files::keep`], which
    /// works for every upload and reports why a pin was refused.
    ///
    /// # Errors
    /// See [`WriteError`]. If another caller puts the same block meanwhile, the pin may be set despite an error.
    pub async fn try_put_leaf(&self, block: Block, root: &Cid, options: &PinOptions) -> Result<bool, WriteError> {
        let request = PinRoot::of(root).and_then(|root| new_pin(root, options).ok());
        // The fast path applies only to a block without links, and only without an owner, whose quota would have to be
        // charged before the put.
        let Some(request) = request.filter(|_| self.owner.is_none() && is_leaf(&block, root)) else {
            return Ok(false);
        };
        match driven(put_and_pin(self.node.clone(), block, self.authored(RequestCommand::PinLeaf(request)))).await? {
            Err(WriteError::SessionExpired) => Ok(false),
            pinned => pinned,
        }
    }
}

fn is_leaf(block: &Block, root: &Cid) -> bool {
    root.multihash() == Some(block.multihash())
        && block.bytes().len() <= LEAF_BYTES_MAX
        && links(root.codec(), block.bytes(), LinksLimits::default()).is_ok_and(|links| links.is_empty())
}

async fn put_and_pin(node: Node, block: Block, request: RequestCommand) -> Result<bool, WriteError> {
    let shared = &node.shared;
    let register = node.own_session(&shared.put_session).await?;
    let begun = register.begin(2).await;
    let command = request.into();
    let put = Box::pin(shared.writer.put_before(&shared.reader, begun.request_id(), block, command)).await;
    let note = |error: &WriteError| register.note(error);
    match put.inspect_err(note)?.inspect_err(note) {
        Ok(pin) => {
            shared.reader.freshness.returned(pin.settled.position);
            Ok(pin.dag == Some(DagOutcome::PinComplete))
        }
        Err(error @ WriteError::Unknown { .. }) => Err(error),
        Err(_) => Ok(false),
    }
}

/// The maximum block size for the put-and-pin fast path. Decoding the links of a larger block would take too long on a
/// runtime thread.
const LEAF_BYTES_MAX: usize = 257 << 10;
