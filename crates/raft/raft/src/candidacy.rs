//! Whether leadership may move to this member because of its priority.

use crate::app::App;
use crate::running_member::RunningMember;
use crate::writes::WriteQueue;

/// Whether the member is stopping, lacks blocks, or couldn't win an election. The leader can't see any of these.
pub(crate) fn declines_leadership<A: App>(running: &RunningMember<A>, writes: &WriteQueue<A::Reply>) -> bool {
    let voters = running.membership().voters;
    let connected = running.peers().iter().filter(|peer| peer.connected && voters.contains_key(&peer.id)).count();
    let blocks = running.store.as_ref().map(|store| store.report().health);
    writes.is_closed()
        || blocks.is_some_and(|health| health.is_full || !health.is_complete())
        || 2 * (connected + 1) <= voters.len()
}
