//! Determines which blocks no incomplete pin needs and may therefore be collected, and explains why GC is paused.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_catalog::{CatalogReader, PinId, PinMode};
use blockraft_input::shell::ShellCommand;
use blockraft_node_core::keeper::PinKeeperError;
use blockraft_node_core::member::consistency::Consistency;

use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::read_response::ReadResponse;
use crate::runtime;
use crate::simulation::TaskEvent;

impl BlockReader {
    /// Filters `names` down to the blocks that no incomplete pin needs; `None` while a pin pauses GC.
    pub(crate) async fn unneeded(
        &self,
        mut names: BTreeSet<Multihash>,
    ) -> Result<Option<BTreeSet<Multihash>>, ReadError> {
        runtime::report(|| TaskEvent::SelectsGarbage(self.rows.state().position.index));
        let pause = self.gc.guard.spare(self, &mut names).await.map_err(|error| self.unfollowed(&error))?;
        *self.gc.paused_by.lock() = pause.as_ref().map(|pause| pause.pin);
        Ok(pause.is_none().then_some(names))
    }

    /// Whether an incomplete pin may need one of these blocks.
    pub(crate) async fn may_need_any(&self, names: &[Multihash]) -> Result<bool, ReadError> {
        let mut unneeded = BTreeSet::from_iter(names.iter().copied());
        let pause = self.gc.guard.spare(self, &mut unneeded).await.map_err(|error| self.unfollowed(&error))?;
        Ok(pause.is_some() || names.iter().any(|name| !unneeded.contains(name)))
    }

    /// Lists the pins that were removed before this call, but haven't released all their blocks yet.
    pub(crate) async fn releasing_pins(&self) -> Result<ReadResponse<Vec<PinId>>, ReadError> {
        let position = self.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await?.position;
        let value = self.gc.guard.releasing(self).await.map_err(|error| self.unfollowed(&error))?;
        Ok(ReadResponse { value, position })
    }

    pub(crate) async fn follow_pins(&self) -> Result<(), ReadError> {
        if self.bucket.gauge.take_failure() {
            self.gc.guard.note_bucket_failure(self.gc.begun.elapsed());
        }
        self.gc.guard.follow(self).await.map_err(|error| self.unfollowed(&error))
    }

    pub(crate) async fn pause_advice(&self) -> Option<String> {
        let id = (*self.gc.paused_by.lock())?;
        let pin = self.look_up(Consistency::Local, move |rows| rows.gradual_pin(&id)).await.ok()?.value?;
        let cid = pin.root_with_cid_version().cid();
        if pin.is_mfs_pin() {
            return Some(format!("an MFS change pins {cid}; the pause ends with that `files` command"));
        }
        let mut remove = ShellCommand::new("blockraft pin rm");
        if pin.mode == PinMode::Direct {
            remove = remove.flag("--direct");
        }
        if let Some(owner) = &pin.owner {
            remove = remove.option("--owner", owner);
        }
        remove = match pin.name.as_str() {
            "" => remove.flag("--nameless"),
            name => remove.option("--name", name),
        };
        Some(format!("to end the pause now, remove pin {id}: {}", remove.operand(cid)))
    }

    fn unfollowed(&self, error: &PinKeeperError) -> ReadError {
        if self.scans.is_closed() {
            ReadError::Stopping
        } else if error.is_busy() {
            self.not_confirmed("this node is running too many listings")
        } else {
            ReadError::Storage { what: error.to_string() }
        }
    }
}

#[cfg(test)]
mod tests;
