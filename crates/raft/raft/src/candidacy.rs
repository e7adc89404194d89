//! Decides whether this member declines a leadership transfer that its leader priority would trigger.

use crate::app::App;
use crate::running_member::RunningMember;
use crate::writes::WriteQueue;

/// Returns true if this member shouldn't become the leader: it is stopping, its block store is full or incomplete, or
/// it isn't connected to a majority. The current leader can't detect these conditions itself.
pub(crate) fn declines_leadership<A: App>(running: &RunningMember<A>, writes: &WriteQueue<A::Reply>) -> bool {
    let voters = running.membership().voters;
    let connected = running.peers().iter().filter(|peer| peer.connected && voters.contains_key(&peer.id)).count();
    let blocks = running.store.as_ref().map(|store| store.report().health);
    writes.is_closed()
        || blocks.is_some_and(|health| health.is_full || !health.is_complete())
        || 2 * (connected + 1) <= voters.len()
}
