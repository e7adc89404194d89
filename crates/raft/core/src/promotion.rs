//! Decides whether a learner has caught up enough to be promoted to voter.

use blockraft_types::{LogIndex, Membership, MembershipChangeRefusal, NodeId};

use crate::member::MemberState;
use crate::progress::FollowerProgress;

/// Checks that every learner that the configuration `next` promotes to voter has caught up with the log: a voter with
/// an empty log means one copy less of every entry (thesis 4.2.1).
///
/// `first_index` is the first entry of the leader's term.
pub(crate) fn check<'a>(
    member: &MemberState,
    next: &Membership,
    first_index: LogIndex,
    progress_of: impl Fn(NodeId) -> Option<&'a FollowerProgress>,
) -> Result<(), MembershipChangeRefusal> {
    let slack = member.options().append_entries_max;
    let needed = LogIndex(member.commit_index().0.saturating_sub(slack)).max(first_index);
    let learners = &member.membership().learners;
    for node in next.voters.keys().copied().filter(|node| learners.contains_key(node)) {
        let progress = progress_of(node);
        if !progress.is_some_and(|progress| progress.has_caught_up(needed)) {
            let match_index = progress.map_or(LogIndex::ZERO, FollowerProgress::match_index);
            return Err(MembershipChangeRefusal::NotCaughtUp { node, match_index, needed });
        }
    }
    Ok(())
}
