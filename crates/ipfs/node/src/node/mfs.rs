//! Access to the MFS.

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, PinId, PinMode, PinRoot, ReferenceTarget};
use blockraft_files::PinningImport;
use blockraft_node_core::member::consistency::Consistency;

use crate::mfs::root::{Mfs, NodeMfsError};
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::read_response::ReadResponse;

impl Node {
    /// The current MFS root; `None` before the first change.
    ///
    /// After a further change, garbage collection may delete the blocks of this root. [`open_mfs`](Self::open_mfs)
    /// prevents that.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn mfs_root(&self) -> Result<Option<Cid>, ReadError> {
        let found = self.target_of(&Label::mfs_reference(), Consistency::Linearizable).await?;
        Ok(found.value.map(|target| target.0))
    }

    /// Like [`reference`](Self::reference), but reads the reference's record on the calling thread instead of the
    /// blocking pool.
    pub(crate) async fn target_of(
        &self,
        name: &Label,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<ReferenceTarget>>, ReadError> {
        let reader = &self.shared.reader;
        reader.come_up_to(consistency, reader.deadline()).await?;
        let found = self.shared.rows.reference(name).map_err(|error| ReadError::Storage { what: error.to_string() })?;
        Ok(reader.response(found.position, found.value.map(|reference| reference.target)))
    }

    /// The MFS pin of a root, according to this replica.
    pub(crate) fn mfs_pin(&self, root: Option<&Cid>) -> Result<Option<PinId>, ReadError> {
        let Some(root) = root.and_then(PinRoot::of) else { return Ok(None) };
        let found = self.shared.rows.find_pins(&root.dag_node(), PinMode::Recursive, &Label::mfs_pin());
        let found = found.map_err(|error| ReadError::Storage { what: error.to_string() })?;
        Ok(found.value.into_iter().find(|(_, pin)| pin.root_with_cid_version() == root).map(|(id, _)| id))
    }

    /// A handle to the MFS, without an import. A change that needs an import opens its own; a [draft](Mfs::draft) isn't
    /// protected from garbage collection.
    #[must_use]
    pub fn mfs(&self) -> Mfs {
        Mfs { node: self.clone(), keeping: None, only_adds: false, shares_commits: false }
    }

    /// Opens an import for MFS changes.
    ///
    /// # Errors
    /// See [`NodeMfsError`].
    pub async fn open_mfs(&self) -> Result<Mfs, NodeMfsError> {
        Ok(Mfs { keeping: Some(PinningImport::begin(self.pin_set()).await?), ..self.mfs() })
    }
}
