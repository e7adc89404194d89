//! The option `to-files` of `add`, which links the uploaded roots into MFS.

use blockraft_files::mfs::{Change, CopySource, MfsPath, MfsStat};
use blockraft_files::{AddedEntry, EntryKind};
use blockraft_node::Mfs;

use crate::rpc::call::RpcCall;
use crate::rpc::error::RpcError;
use crate::rpc::files::change::{failure, refusal, with_advice};
use crate::rpc::files::editor::MfsEditor;

/// The MFS destination for the roots of an upload. The import protects their blocks even without a pin.
pub(crate) struct MfsDestination {
    path: MfsPath,
    mfs: Mfs,
    editor: MfsEditor,
}

impl MfsDestination {
    /// Checks the destination before the upload. `None` without the option, and for an empty one, which clients send as a
    /// default.
    pub(crate) async fn open(call: &RpcCall) -> Result<Option<Self>, RpcError> {
        let Some(text) = call.query.bytes("to-files").find(|text| !text.is_empty()) else { return Ok(None) };
        if call.caller.owner().is_some() {
            return Err(RpcError::forbidden("an owner's token can't use MFS; leave out the option to-files"));
        }
        for other in ["only-hash", "wrap-with-directory"] {
            if call.query.flag(other, false)? {
                return Err(RpcError::bad_request(format!("the options {other} and to-files exclude each other")));
            }
        }
        let about = |failure: RpcError| failure.about(&format!("to-files {:?}", String::from_utf8_lossy(text)));
        let path = MfsPath::parse(text).map_err(|error| about(error.into()))?;
        let dir = if path.has_slash() { Ok(path.clone()) } else { MfsPath::parse(&[text, b"/.."].concat()) }?;
        let editor = MfsEditor::of(call);
        let mfs = editor.open().await.map_err(failure)?;
        let found = mfs.draft(&editor.access).await?.stat(&dir).await;
        if found.map_err(with_advice).map_err(about)?.kind != EntryKind::Directory {
            return Err(about(RpcError::new(format!("{dir} is not a directory"))));
        }
        Ok(Some(Self { path, mfs, editor }))
    }

    /// Links the top-level entries of the upload into MFS. Call it once their blocks are stored.
    pub(crate) async fn take(self, entries: &[AddedEntry]) -> Result<(), RpcError> {
        let roots: Vec<&AddedEntry> = entries.iter().filter(|entry| !entry.path.contains(&b'/')).collect();
        if roots.len() > 1 && !self.path.has_slash() {
            return Err(RpcError::bad_request("to-files: several entries need a directory; end the path with a slash"));
        }
        for AddedEntry { path: name, cid, .. } in roots {
            let to = if self.path.has_slash() { self.path.join(name.clone()) } else { self.path.clone() };
            let about = format!("to-files {to}");
            let from = CopySource::Content(MfsStat::read(&self.editor.access, cid).await.map_err(refusal)?);
            let change = Change::Copy { from, to, parents: false, force: false };
            self.mfs.change(&self.editor.access, &change).await.map_err(|error| failure(error).about(&about))?;
        }
        self.mfs.close().await;
        Ok(())
    }
}
