//! Identity CIDs as the roots of pins. The pin holds an [`IdentityCidPlaceholder`], from whose bytes listings restore the
//! CID.

use blockraft_blocks::Cid;
use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_catalog::PinRoot;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;

use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;

impl PinSet {
    /// Converts a CID into the root argument of [`add_in`](Self::add_in) and [`pin_request`](Self::pin_request). For an
    /// identity CID, it also stores the [`IdentityCidPlaceholder`] block. GC can remove that block until it is pinned,
    /// so call this method before each attempt.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn prepare_root(&self, root: &Cid) -> Result<PinRoot, WriteError> {
        if let Some(stand_in) = IdentityCidPlaceholder::of(root) {
            for written in Box::pin(self.node.put_many_once(vec![stand_in.block])).await {
                written?;
            }
        }
        Ok(PinRoot::for_cid(root))
    }

    /// Restores the identity CID of each pin whose root is an identity placeholder. This node must have applied all
    /// entries that the pins reflect.
    pub(crate) async fn restore_cids(&self, pins: &mut [PinInfo]) -> Result<(), ReadError> {
        for pin in pins.iter_mut().filter(|pin| pin.root.is_placeholder()) {
            let root = pin.root.dag_node();
            let block = Box::pin(self.node.get(root.multihash, Consistency::Local)).await?.value;
            if let Some(cid) = block.and_then(|block| IdentityCidPlaceholder::identity_cid(&block, root.codec)) {
                pin.cid = cid;
            }
        }
        Ok(())
    }
}
