//! How a member on an empty storage finds its group: it polls its peers repeatedly, and [`Bootstrap`] decides.
//!
//! The member with the lowest listed id bootstraps the group after two identical polls in which all listed members were empty.
//! Any other member starts only when the initial configuration, or a committed one, contains its incarnation. A wiped member
//! therefore never votes. `add_member` admits only a node that is polling, so it can't add a member of another group.
//!
//! The responses carry the versions and the command types of their senders, so a member knows those of its group before
//! it starts.
//!
//! A wiped member that bootstraps alone creates a second group, and stops when a former peer returns. Only a member
//! that bootstrapped alone ever gives way. If its group has grown, it stops only when two peers object and it still
//! lists only itself.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_driver::{ActiveMembership, MembershipStatus};
use blockraft_peers::bootstrap::{Bootstrap, BootstrapDecision, BootstrapResponse};
use blockraft_transport::{Incoming, Peer, PeerAddress, Transport};
use blockraft_types::{Incarnation, Membership, NodeId};
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

use crate::announcement::VersionAnnouncement;
use crate::error::{Error, ErrorKind, cause_in_parentheses};
use crate::message::{InquiryResponse, Message};
use crate::schema::MemberTypeSchema;
use crate::versions::Version;

pub(crate) struct BootstrapTask<'a> {
    pub(crate) own: Peer,
    pub(crate) version: Version,
    pub(crate) schema: &'a MemberTypeSchema,
    pub(crate) listed: &'a BTreeMap<NodeId, PeerAddress>,
    /// The reason why this member must not bootstrap a new group, if there is one.
    pub(crate) veto: Option<&'a str>,
    pub(crate) transport: &'a dyn Transport,
}

type BootstrapRound = BTreeMap<NodeId, (Incarnation, InquiryResponse, Option<VersionAnnouncement>)>;

impl BootstrapTask<'_> {
    /// Waits until this member bootstraps a group, or an existing group's configuration includes it. Returns the
    /// group's initial configuration, and its application and protocol versions.
    pub(crate) async fn genesis(&self, delay: Duration) -> Result<(Membership, Version), Error> {
        if !delay.is_zero() {
            info!(?delay, "waiting_for_former_peers_before_founding_a_group");
        }
        let earliest = Instant::now() + delay;
        let mut bootstrap = Bootstrap::new(self.own.node, self.own.incarnation, self.listed.keys().copied().collect());
        let mut number = self.own.boot.0;
        let mut reminder = earliest + FIRST_REMINDER;
        loop {
            number = number.wrapping_add(1);
            let round = self.ask_all(number).await?;
            if Instant::now() < earliest {
                continue;
            }
            self.check_veto(&round)?;
            let found = round.iter().filter_map(|(node, response)| Some((*node, self.found(response)?))).collect();
            let obstacles = match bootstrap.decide(&found) {
                BootstrapDecision::Found(voters) => {
                    let addresses = self.listed.iter().map(|(node, address)| (*node, address.to_string())).collect();
                    return Ok((
                        Membership { voters, addresses, ..Membership::default() },
                        self.bootstrap_version(&round),
                    ));
                }
                BootstrapDecision::Join(node) if self.schema.awaits_types(node) => {
                    format!("the type schema of member {node} hasn't arrived")
                }
                BootstrapDecision::Join(node) => {
                    if let Some((_, InquiryResponse::Member { genesis }, announced)) = round.get(&node)
                        && let Ok(genesis) = Membership::decode(genesis)
                    {
                        return Ok((genesis, self.of_group(node, announced.as_ref())?));
                    }
                    format!("the response of member {node} can't be decoded")
                }
                BootstrapDecision::AwaitAdmission => {
                    "the group exists: call `add_member` at one of its members".to_owned()
                }
                BootstrapDecision::AwaitMembers { .. } => self.obstacles(&round),
            };
            if reminder <= Instant::now() {
                warn!(node = self.own.node.0, obstacles, "waiting_for_members");
                reminder = Instant::now() + REMINDER_INTERVAL;
            }
        }
    }

    /// Records the command types of the initial members, and returns the highest application and protocol versions that
    /// all of them support.
    fn bootstrap_version(&self, round: &BootstrapRound) -> Version {
        let initial_members = round.iter().filter(|(node, _)| self.listed.contains_key(node));
        let announcements = initial_members.map(|(_, (.., announced))| announced.as_ref());
        self.schema.members.presume(announcements.clone().flatten().flat_map(|announced| announced.commands.clone()));
        let versions = announcements.map(|announced| announced.map_or(Version::FIRST, |announced| announced.own));
        versions.fold(self.version, Version::lowest)
    }

    /// Records the command types used in the group of `member`, and returns that group's versions. Fails if this member
    /// is too old for them.
    fn of_group(&self, member: NodeId, announced: Option<&VersionAnnouncement>) -> Result<Version, Error> {
        self.schema.members.presume_as(member);
        let Some(VersionAnnouncement { group, commands, .. }) = announced else { return Ok(Version::FIRST) };
        self.schema.members.presume(commands.iter().cloned());
        self.version.require(*group).map(|()| *group)
    }

    /// Runs one poll: asks all connected peers about their group, and responds to their inquiries meanwhile.
    async fn ask_all(&self, number: u64) -> Result<BootstrapRound, Error> {
        let peers = self.transport.peers().into_iter();
        let mut awaited: BTreeSet<NodeId> = peers.filter_map(|peer| Some(peer.connected?.node)).collect();
        awaited.iter().for_each(|node| self.ask(*node, number));
        let began = Instant::now();
        let mut responses = BootstrapRound::new();
        loop {
            let elapsed = began.elapsed();
            if elapsed >= ROUND_TIME_MAX || awaited.is_empty() && elapsed >= ROUND_TIME_MIN {
                return Ok(responses);
            }
            let Ok(incoming) = timeout_at(next_check(began, elapsed), self.transport.receive()).await else {
                awaited.iter().for_each(|node| self.ask(*node, number));
                continue;
            };
            let Incoming::Message { from, frame } = incoming.ok_or_else(closed)? else { continue };
            let (message, announced) = Message::decode_announced(frame).unzip();
            let announced = announced.flatten().filter(|_| self.version.announces());
            match message {
                Some(Message::Inquiry { round }) => {
                    let response = InquiryResponse::Empty {
                        listed: self.listed.keys().copied().filter(|_| self.veto.is_none()).collect(),
                    };
                    let announcement =
                        VersionAnnouncement { commands: self.schema.command_shapes(), ..self.announcement() };
                    Message::Answer { round, answer: response }.send_with(&announcement, from.node, self.transport);
                }
                Some(Message::Types(types)) => self.schema.check_peer(&types, from.node)?,
                Some(Message::Answer { answer: InquiryResponse::IdUsed { next }, .. }) => {
                    let advice =
                        format!("member ids must increase: start this member on an empty storage as {next} or higher");
                    return Err(ErrorKind::Invalid.saying(advice));
                }
                Some(Message::Answer { round, answer: response }) if round == number => {
                    awaited.remove(&from.node);
                    // A response from a running member ends the poll early, but only if that member's type schema has
                    // arrived too. The schema comes in a separate message, which may be lost.
                    if matches!(response, InquiryResponse::Member { .. }) && !self.schema.awaits_types(from.node) {
                        return Ok([(from.node, (from.incarnation, response, announced))].into());
                    }
                    responses.insert(from.node, (from.incarnation, response, announced));
                }
                _ => {}
            }
        }
    }

    fn ask(&self, node: NodeId, round: u64) {
        if self.version.app != 0 {
            Message::Waiting { app_version: self.version.app }.send_with(&self.announcement(), node, self.transport);
        }
        Message::Inquiry { round }.send_with(&self.announcement(), node, self.transport);
    }

    const fn announcement(&self) -> VersionAnnouncement {
        VersionAnnouncement::new(self.version, Version::FIRST)
    }

    /// Fails if this member must not bootstrap (`veto`) and no listed member has a group that it could join. Runs
    /// before each bootstrap decision.
    fn check_veto(&self, round: &BootstrapRound) -> Result<(), Error> {
        let Some(veto) = self.veto else { return Ok(()) };
        let is_empty = |node| match round.get(node) {
            Some((_, InquiryResponse::Empty { listed }, ..)) => {
                listed.is_empty() || listed.iter().eq(self.listed.keys())
            }
            _ => *node == self.own.node,
        };
        if self.listed.keys().all(is_empty) {
            return Err(
                ErrorKind::Invalid.saying(format_args!("no listed member has a group, and on this member {veto}"))
            );
        }
        Ok(())
    }

    fn found(
        &self,
        (incarnation, response, _): &(Incarnation, InquiryResponse, Option<VersionAnnouncement>),
    ) -> Option<BootstrapResponse> {
        match response {
            InquiryResponse::Empty { listed } => {
                listed.iter().eq(self.listed.keys()).then_some(BootstrapResponse::Empty(*incarnation))
            }
            InquiryResponse::Member { .. } => Some(BootstrapResponse::Running { names_us: true }),
            InquiryResponse::Stranger | InquiryResponse::IdUsed { .. } => {
                Some(BootstrapResponse::Running { names_us: false })
            }
        }
    }

    fn obstacles(&self, round: &BootstrapRound) -> String {
        let obstacle = |(node, address): (&NodeId, &PeerAddress)| match round.get(node) {
            None => (*node != self.own.node).then(|| {
                format!("member {node} at {address} doesn't respond{}", cause_in_parentheses(self.transport, *node))
            }),
            Some((_, InquiryResponse::Empty { listed }, ..)) if listed.is_empty() => {
                Some(format!("member {node} may not bootstrap"))
            }
            Some(response) => self.found(response).is_none().then(|| format!("member {node} lists other member ids")),
        };
        self.listed.iter().filter_map(obstacle).collect::<Vec<_>>().join("; ")
    }
}

/// Returns when to resend the inquiries that have no response yet: at the next multiple of `ROUND_TIME_MIN` after
/// `began`.
fn next_check(began: Instant, elapsed: Duration) -> Instant {
    began + ROUND_TIME_MIN * (elapsed.as_millis() / ROUND_TIME_MIN.as_millis() + 1) as u32
}

/// Builds a running member's response to a bootstrap inquiry. It uses only the initial or a committed configuration,
/// since those can't be rolled back.
pub(crate) fn member_response(
    requester: Peer,
    genesis: &Membership,
    active_membership: &ActiveMembership,
) -> InquiryResponse {
    let committed =
        (active_membership.membership_status == MembershipStatus::Committed).then_some(&active_membership.membership);
    let names_requester =
        |membership: &Membership| membership.incarnation(requester.node) == Some(requester.incarnation);
    if names_requester(genesis) || committed.is_some_and(names_requester) {
        return InquiryResponse::Member { genesis: genesis.encode() };
    }
    committed
        .map(Membership::next_id)
        .filter(|next| requester.node < *next)
        .map_or(InquiryResponse::Stranger, |next| InquiryResponse::IdUsed { next })
}

pub(crate) fn closed() -> Error {
    ErrorKind::Failed.saying("the transport has closed")
}

const ROUND_TIME_MIN: Duration = Duration::from_millis(50);
const ROUND_TIME_MAX: Duration = Duration::from_secs(3);

/// The delay before the first `waiting_for_members` warning. Some waiting is normal, since members never start at the
/// same moment.
const FIRST_REMINDER: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);
