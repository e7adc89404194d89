//! Refuses the commands that enlarge a stored state while a voter's volume is nearly full.

use std::panic::{AssertUnwindSafe, catch_unwind};

use blockraft_types::{LogIndex, NodeId};

use crate::app::App;
use crate::batch::EncodedCallCommands;
use crate::error::{Error, ErrorKind};
use crate::running_member::RunningMember;
use crate::snapshot::decode;

impl<A: App> RunningMember<A> {
    /// Returns this member or a connected voter whose volume has no space for the state to grow, if there is one.
    pub(crate) fn member_with_full_volume(&self) -> Option<NodeId> {
        if self.store.as_ref()?.is_volume_full() {
            return Some(self.driver.node());
        }
        let table = self.health.table.lock();
        // A peer reports on its volume only while its block store is full, so the last report becomes stale afterwards.
        // Ignore it unless the peer still reports its store as full.
        let is_still_full = |id: &NodeId| table.blocks.get(id).is_some_and(|(_, health)| health.is_full);
        let full = Vec::from_iter(table.full_volumes.iter().copied().filter(is_still_full));
        drop(table);
        if full.is_empty() {
            return None;
        }
        let voters = self.peers().into_iter().filter(|peer| peer.is_voter && peer.connected);
        voters.filter(|peer| peer.blocks.is_some_and(|it| it.is_full)).map(|peer| peer.id).find(|id| full.contains(id))
    }

    pub(crate) fn take_volume_report(&self, from: NodeId, is_full: bool) {
        let mut table = self.health.table.lock();
        if is_full {
            table.full_volumes.insert(from);
        } else {
            table.full_volumes.remove(&from);
        }
    }

    /// Fails if any command of `call` would enlarge the latest state. `full` is the member whose volume is full, for
    /// the error message.
    pub(crate) fn refuse_growth(
        &self,
        call: &EncodedCallCommands,
        full: NodeId,
    ) -> impl Future<Output = Result<(), Error>> + use<'_, A> {
        let commands = (!call.adds_blocks).then(|| Vec::from_iter(call.commands().map(<[u8]>::to_vec)));
        async move {
            let commands = commands.ok_or_else(|| refusal(full))?;
            self.catch_up().await;
            let index = self.driver.applied_index().next();
            match self.state.read_blocking(self.request_timeout, move |app| any_grows(app, &commands, index)).await {
                Some(false) => Ok(()),
                Some(true) => Err(refusal(full)),
                None => Err(ErrorKind::Unavailable.saying("this member can't read its state now: try again")),
            }
        }
    }
}

fn refusal(full: NodeId) -> Error {
    ErrorKind::StorageFull.saying(format_args!(
        "the volume with the state of member {full} is nearly full, so only commands that don't enlarge the state are accepted: \
         remove keys or blocks, or free space on that volume"
    ))
}

/// Returns whether any of `commands` would enlarge the state. Also returns true if the check panics, since applying
/// that command would stop every member.
fn any_grows<A: App>(app: &A, commands: &[Vec<u8>], index: LogIndex) -> bool {
    let Some(data) = app.external_data() else { return false };
    let grows = |bytes: &Vec<u8>| decode(bytes).ok().is_none_or(|command| data.grows(app, &command, index));
    catch_unwind(AssertUnwindSafe(|| commands.iter().any(grows))).unwrap_or(true)
}
