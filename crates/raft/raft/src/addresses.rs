//! Checks which node responds at an address before the group records it, and says why a member can't be reached.

use blockraft_transport::{PeerAddress, PeerProbeOutcome};
use blockraft_types::{Incarnation, NodeId};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::running_member::RunningMember;

impl<A: App> RunningMember<A> {
    /// Fails if `address` differs from the member's recorded address, and a probe shows that it doesn't reach that
    /// member.
    ///
    /// An existing connection to the member doesn't validate the address: the member may have opened that connection,
    /// or it may use the old address.
    pub(crate) async fn check_address(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        address: &PeerAddress,
    ) -> Result<(), Error> {
        let membership = self.membership();
        if membership.addresses.get(&node).is_some_and(|recorded| recorded == address.as_str()) {
            return Ok(());
        }
        match self.transport.probe(address).await {
            PeerProbeOutcome::Reached { node: found, .. } if found != node => Err(ErrorKind::Invalid
                .saying(format_args!("member {found} responds at {address}, not member {node}: check the address"))),
            PeerProbeOutcome::Reached { incarnation: found, .. } if found != incarnation => Err(ErrorKind::Invalid
                .saying(format_args!(
                    "the process at {address} has the id {node}, but not that member's data: start a new member on an \
                     empty storage as {} or higher",
                    membership.next_id().max(NodeId(node.0.saturating_add(1)))
                ))),
            // Nothing responded at `address`. That is an error only for an existing member that is connected: one that
            // is down may start at this address later, and a new one may be reachable only from other members.
            PeerProbeOutcome::Failed(cause) if membership.incarnation(node).is_some() && self.is_connected(node) => {
                Err(ErrorKind::Unavailable.saying(format_args!(
                    "member {node} is running, but can't be reached at {address} ({cause}), so it keeps its address: \
                     check the address, or use a new id for a new member"
                )))
            }
            _ => Ok(()),
        }
    }
}
