//! Messages of every kind: fixed samples for the golden files, random samples for the properties.

use std::net::SocketAddr;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_protocol::client::{
    BlockPresence, ChangeMembersOutcome, Connection, Consistency, DeleteOutcome, GetResult, GiveUpReason, GroupStatus,
    LeaderHint, ListCursor, ListedBlock, MemberKind, MemberStatus, NodeStatus, Operation, OperationResult, PutOutcome,
    QuorumSafetyMargin, Refusal, Request, Response, RetryElsewhereReason, RetryLaterReason, UnverifiedBlock,
};
use blockraft_types::frames::node::{
    ChangeMembersReply, ChangeMembersRequest, ChangeMembersResult, ForwardReply, ForwardRequest, ForwardResult,
    HighWaterQuery, HighWaterReply, NodeMessage, ProposalRejection, ReadIndex, ReadIndexReply, ReadIndexResult,
};
use blockraft_types::frames::raft::RaftMessage;
use blockraft_types::frames::{DecodeError, EncodeError, FrameKind, node, raft};
use blockraft_types::message::{
    AppendEntries, AppendEntriesReply, AppendVerdict, CampaignId, CampaignReason, ConflictHint, ElectionPhase,
    Heartbeat, HeartbeatReply, InstallSnapshot, InstallSnapshotReply, ReadRound, ReplicationStreamEpoch, RequestVote,
    RequestVoteReply, TimeoutNow, VoteVerdict,
};
use blockraft_types::{
    BodyDigest, BootNonce, ChainDigest, ClusterId, EntryKind, EntryMetadata, GroupId, Incarnation, LogIndex,
    LostLogTail, Membership, MembershipChange, MembershipChangeRefusal, Message, NodeId, Position, RemoteRequestId,
    RequestId, Role, SessionId, SessionSequenceNumber, Term,
};
use bytes::Bytes;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// The content of a frame of any kind.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Sample {
    Raft(Vec<RaftMessage>),
    Node(NodeMessage),
    Request(Request),
    Response(Response),
}

impl Sample {
    pub(crate) fn kind(&self) -> FrameKind {
        match self {
            Self::Raft(_) => FrameKind::Raft,
            Self::Node(_) => FrameKind::Node,
            Self::Request(_) => FrameKind::ClientRequest,
            Self::Response(_) => FrameKind::ClientResponse,
        }
    }

    pub(crate) fn encode(&self) -> Result<Bytes, EncodeError> {
        match self {
            Self::Raft(messages) => raft::encode(messages),
            Self::Node(message) => node::encode(message),
            Self::Request(request) => request.encode().map(blockraft_types::frames::Frame::into_contiguous),
            Self::Response(response) => response.encode().map(blockraft_types::frames::Frame::into_contiguous),
        }
    }

    /// Reads a frame of `kind`, which is not [`FrameKind::Exchange`].
    pub(crate) fn decode(kind: FrameKind, frame: Bytes) -> Result<Self, DecodeError> {
        match kind {
            FrameKind::Raft => raft::decode(frame).map(Self::Raft),
            FrameKind::Node => node::decode(frame).map(Self::Node),
            FrameKind::ClientRequest => Request::decode(frame).map(Self::Request),
            FrameKind::ClientResponse | FrameKind::Exchange => Response::decode(frame).map(Self::Response),
        }
    }
}

/// A sample of every message and variant, by the name of its golden file.
pub(crate) fn fixed() -> Vec<(String, Sample)> {
    let mut samples = Vec::new();
    let mut raft = |name: &str, message: Message, bodies: Vec<Bytes>| {
        samples.push((format!("raft-{name}"), Sample::Raft(vec![RaftMessage { group: GroupId(3), message, bodies }])));
    };
    let position = position(7, 300);
    raft(
        "request-vote",
        Message::RequestVote(RequestVote {
            term: Term(8),
            ballot: ElectionPhase::PreVote,
            campaign: CampaignId(2),
            reason: CampaignReason::Transfer,
            last: position,
        }),
        vec![],
    );
    raft(
        "request-vote-reply",
        Message::RequestVoteReply(RequestVoteReply {
            term: Term(8),
            ballot: ElectionPhase::Vote,
            campaign: CampaignId(2),
            verdict: VoteVerdict::Refused,
        }),
        vec![],
    );
    let (append, bodies) = append_entries(vec![
        (EntryKind::Blank, Bytes::new()),
        (EntryKind::Command, Bytes::from_static(b"a command")),
        (EntryKind::Membership(Box::new(membership())), Bytes::new()),
        (EntryKind::Command, Bytes::from_static(b"another one")),
    ]);
    raft("append-entries", append, bodies);
    let (probe, bodies) = append_entries(vec![]);
    raft("append-entries-probe", probe, bodies);
    let reply = |verdict| {
        Message::AppendEntriesReply(AppendEntriesReply { term: Term(8), stream: ReplicationStreamEpoch(4), verdict })
    };
    raft("append-entries-reply-matched", reply(AppendVerdict::Matched { match_index: LogIndex(304) }), vec![]);
    let hint = ConflictHint { term: Some(Term(5)), first_index: LogIndex(250), last: position };
    raft("append-entries-reply-conflict", reply(AppendVerdict::Conflict { prev_index: LogIndex(300), hint }), vec![]);
    raft(
        "heartbeat",
        Message::Heartbeat(Heartbeat {
            term: Term(8),
            round: ReadRound(17),
            commit: LogIndex(299),
            held_by_all: LogIndex(250),
        }),
        vec![],
    );
    raft(
        "heartbeat-reply",
        Message::HeartbeatReply(HeartbeatReply {
            term: Term(8),
            round: ReadRound(17),
            waiting_for: Some(LogIndex(301)),
            last_durable: LogIndex(300),
        }),
        vec![],
    );
    raft("timeout-now", Message::TimeoutNow(TimeoutNow { term: Term(8), last: position }), vec![]);
    let (term, stream) = (Term(8), ReplicationStreamEpoch(4));
    let offer = InstallSnapshot { term, stream, least: position, least_chain: ChainDigest::from_bytes([6; 16]) };
    raft("install-snapshot", Message::InstallSnapshot(offer), vec![]);
    let reply = InstallSnapshotReply { term, stream, last: position };
    raft("install-snapshot-reply", Message::InstallSnapshotReply(reply), vec![]);

    let mut node = |name: &str, message| samples.push((format!("node-{name}"), Sample::Node(message)));
    let (group, ticket) = (GroupId(3), ticket());
    let commands = Bytes::from_static(b"commands");
    node("forward", NodeMessage::Forward(ForwardRequest { group, ticket, term: Term(8), commands }));
    let forward_reply = |result| NodeMessage::ForwardReply(ForwardReply { group, ticket, result });
    let outcomes = Bytes::from_static(b"outcomes");
    node("forward-reply-committed", forward_reply(ForwardResult::Committed { position, outcomes }));
    let refused = |reason, leader| forward_reply(ForwardResult::NotProposed { reason, leader });
    node("forward-reply-not-leader", refused(ProposalRejection::NotLeader, Some(NodeId(2))));
    node("forward-reply-other-term", refused(ProposalRejection::OtherTerm { term: Term(9) }, None));
    node("forward-reply-transferring", refused(ProposalRejection::Transferring, None));
    node("forward-reply-overloaded", refused(ProposalRejection::Overloaded, None));
    node("forward-reply-disk-full", refused(ProposalRejection::DiskFull, None));
    node("forward-reply-stopping", refused(ProposalRejection::Stopping, None));
    node("forward-reply-invalid", refused(ProposalRejection::Invalid, None));
    node("forward-reply-unknown", forward_reply(ForwardResult::Unknown));
    node("read-index", NodeMessage::ReadIndex(ReadIndex { group, ticket }));
    let read_reply = |result| NodeMessage::ReadIndexReply(ReadIndexReply { group, ticket, result });
    node("read-index-reply-index", read_reply(ReadIndexResult::Index { position }));
    node("read-index-reply-no-quorum", read_reply(ReadIndexResult::NoQuorum));
    node("read-index-reply-not-leader", read_reply(ReadIndexResult::NotLeader { leader: Some(NodeId(1)) }));
    node("read-index-reply-overloaded", read_reply(ReadIndexResult::Overloaded));

    let incarnation = Incarnation::from_bytes([4; 16]);
    let mut change =
        |name: &str, change| node(name, NodeMessage::ChangeMembers(ChangeMembersRequest { group, ticket, change }));
    let add = |address| MembershipChange::AddLearner { node: NodeId(4), incarnation, address };
    change("change-members-add", add(Some("10.0.0.4:4001".to_owned())));
    change("change-members-add-nowhere", add(None));
    let (promote, remove) = ([NodeId(4)].into(), [NodeId(1), NodeId(2)].into());
    change("change-members-reconfigure", MembershipChange::Reconfigure { promote, remove });
    change("change-members-revert", MembershipChange::Revert);
    let mut reply = |name: &str, result| {
        let reply = NodeMessage::ChangeMembersReply(ChangeMembersReply { group, ticket, result });
        node(&format!("change-members-reply-{name}"), reply);
    };
    reply("already-so", ChangeMembersResult::AlreadySo);
    reply("begun", ChangeMembersResult::Begun { position });
    reply("unknown", ChangeMembersResult::Unknown);
    let id = NodeId(4);
    for (name, refusal) in [
        ("not-leader", MembershipChangeRefusal::NotLeader { leader: Some(id) }),
        ("transferring", MembershipChangeRefusal::Transferring { to: id }),
        ("term-not-settled", MembershipChangeRefusal::TermNotSettled),
        ("in-progress", MembershipChangeRefusal::InProgress { index: LogIndex(301) }),
        ("other-incarnation", MembershipChangeRefusal::OtherIncarnation { node: id }),
        ("id-used", MembershipChangeRefusal::IdUsed { node: id, next: NodeId(9) }),
        ("address-too-long", MembershipChangeRefusal::AddressTooLong { node: id }),
        ("not-a-member", MembershipChangeRefusal::NotAMember { node: id }),
        ("contradiction", MembershipChangeRefusal::Contradiction { node: id }),
        (
            "not-caught-up",
            MembershipChangeRefusal::NotCaughtUp { node: id, match_index: LogIndex(7), needed: LogIndex(300) },
        ),
        ("no-voters", MembershipChangeRefusal::NoVoters),
        ("too-many", MembershipChangeRefusal::TooManyMembers),
        ("quorum-silent", MembershipChangeRefusal::QuorumSilent),
        ("nothing-to-revert", MembershipChangeRefusal::NothingToRevert),
    ] {
        reply(name, ChangeMembersResult::Refused(refusal));
    }
    node("recall", NodeMessage::Recall(HighWaterQuery { group, ticket }));
    let Position { term, index } = position;
    let recalled = HighWaterReply { group, ticket, term, voted_for: Some(NodeId(3)), index };
    node("recall-reply", NodeMessage::RecallReply(recalled));

    let mut request = |name: &str, operation| {
        samples.push((format!("request-{name}"), Sample::Request(Request { position, operation })));
    };
    let multihashes: Vec<Multihash> = HASHES.into_iter().map(|hash| Multihash::of(hash, b"a block")).collect();
    let blocks = ["one", "", "three"].map(|text| UnverifiedBlock::from(Block::hash(HashCode::Sha2_256, text)));
    request("put", Operation::Put { blocks: blocks.to_vec() });
    for (name, consistency) in CONSISTENCIES {
        request(&format!("get-{name}"), Operation::Get { multihashes: multihashes.clone(), consistency });
    }
    let consistency = Consistency::Confirmed;
    request("stat", Operation::Stat { multihashes: multihashes.clone(), consistency });
    request("delete", Operation::Delete { multihashes: multihashes.clone() });
    let multihash = Multihash::of(HashCode::Blake3, b"a block");
    let cursor = Some(ListCursor { after: multihash, position });
    request("list", Operation::List { cursor, limit: 1000, consistency });
    request("status", Operation::Status);
    request("change-members", Operation::ChangeMembers(add(Some("10.0.0.4:4001".to_owned()))));
    let session = SessionId { opened: LogIndex(300), number: 2 };
    let request_id =
        RequestId { session, sequence: SessionSequenceNumber(301), first_unanswered: SessionSequenceNumber(299) };
    request("open-session", Operation::OpenSession);
    request("put-in-session", Operation::PutInSession { request_id, blocks: blocks.to_vec() });
    request("delete-in-session", Operation::DeleteInSession { request_id, multihashes: multihashes.clone() });

    let mut operation_result = |name: &str, operation_result| {
        samples.push((
            format!("response-{name}"),
            Sample::Response(Response::Success { position, result: operation_result }),
        ));
    };
    operation_result("put", OperationResult::Put { outcomes: vec![PutOutcome::Created, PutOutcome::AlreadyPresent] });
    let present = GetResult::Present(Bytes::from_static(b"a block"));
    operation_result(
        "get",
        OperationResult::Get {
            blocks: vec![present.clone(), GetResult::Absent, GetResult::Unreadable, present, GetResult::LeftOut],
        },
    );
    operation_result(
        "stat",
        OperationResult::Stat { presences: vec![BlockPresence::Present { length: 7 }, BlockPresence::Absent] },
    );
    operation_result(
        "delete",
        OperationResult::Delete { outcomes: vec![DeleteOutcome::Deleted, DeleteOutcome::Absent] },
    );
    operation_result(
        "list",
        OperationResult::List { blocks: vec![ListedBlock { multihash, length: 7 }], next: cursor },
    );
    operation_result("status", OperationResult::Status(status()));
    operation_result("session-opened", OperationResult::SessionOpened { session });
    let refusal = MembershipChangeRefusal::NotCaughtUp { node: id, match_index: LogIndex(7), needed: LogIndex(300) };
    for (name, outcome) in [
        ("already-so", ChangeMembersOutcome::AlreadySo),
        ("changed", ChangeMembersOutcome::Changed),
        ("not-yet", ChangeMembersOutcome::NotYet { refusal: Some(refusal) }),
        ("refused", ChangeMembersOutcome::Refused { refusal: MembershipChangeRefusal::NoVoters }),
    ] {
        operation_result(&format!("change-members-{name}"), OperationResult::ChangeMembers { outcome });
    }

    let mut refuse =
        |name: &str, refusal| samples.push((format!("refusal-{name}"), Sample::Response(Response::Refused(refusal))));
    let leader = Some(LeaderHint { node: NodeId(2), address: Some(address()) });
    for (name, reason) in ELSEWHERE {
        refuse(&format!("elsewhere-{name}"), Refusal::RetryElsewhere { reason, leader });
    }
    for (name, reason) in LATER {
        refuse(&format!("later-{name}"), Refusal::RetryLater { reason });
    }
    refuse("outcome-unknown", Refusal::OutcomeUnknown);
    for (name, reason) in GIVE_UP {
        refuse(&format!("give-up-{name}"), Refusal::GiveUp { reason });
    }
    samples
}

/// A random message, determined by `seed`.
pub(crate) fn random(seed: u64) -> Sample {
    let mut rng = SampleRng::new(seed);
    match rng.below(4) {
        0 => {
            let messages = (0..rng.below(4)).map(|_| random_raft(&mut rng)).collect();
            Sample::Raft(messages)
        }
        1 => Sample::Node(random_node(&mut rng)),
        2 => Sample::Request(random_request(&mut rng)),
        _ => Sample::Response(random_response(&mut rng)),
    }
}

/// A small generator of numbers.
pub(crate) struct SampleRng(SplitMix64);

impl SampleRng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(crate) fn any(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.any() % bound
    }

    /// Of any magnitude.
    fn number(&mut self) -> u64 {
        let shift = self.below(64);
        self.any() >> shift
    }

    fn bytes(&mut self, length_bound: u64) -> Bytes {
        (0..self.below(length_bound)).map(|_| self.any() as u8).collect()
    }

    fn maybe<T>(&mut self, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        (self.below(2) == 0).then(|| value(self))
    }

    fn position(&mut self) -> Position {
        position(self.number(), self.number())
    }

    fn multihash(&mut self) -> Multihash {
        let hash = self.one_of(&HASHES);
        Multihash::of(hash, &self.any().to_le_bytes())
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }
}

fn random_raft(rng: &mut SampleRng) -> RaftMessage {
    let (_, sample) = rng_pick(rng, "raft-");
    let Sample::Raft(messages) = sample else { unreachable!("chosen by its name") };
    let mut message = messages.into_iter().next().expect("each sample is one message");
    message.group = GroupId(rng.number() as u32);
    if let Message::AppendEntries(_) = message.message {
        let entries = (0..rng.below(5)).map(|_| match rng.below(3) {
            0 => (EntryKind::Blank, Bytes::new()),
            1 => (EntryKind::Membership(Box::new(membership())), Bytes::new()),
            _ => (EntryKind::Command, rng.bytes(200)),
        });
        (message.message, message.bodies) = append_entries(entries.collect());
    }
    message
}

fn random_node(rng: &mut SampleRng) -> NodeMessage {
    let (_, sample) = rng_pick(rng, "node-");
    let Sample::Node(mut message) = sample else { unreachable!("chosen by its name") };
    match &mut message {
        NodeMessage::Forward(forward) => {
            forward.term = Term(rng.number());
            forward.commands = rng.bytes(200);
        }
        NodeMessage::ForwardReply(reply) => {
            reply.ticket.counter = rng.number();
            if let ForwardResult::Committed { position, outcomes } = &mut reply.result {
                (*position, *outcomes) = (rng.position(), rng.bytes(200));
            }
        }
        NodeMessage::ReadIndex(question) => question.group = GroupId(rng.number() as u32),
        NodeMessage::ReadIndexReply(reply) => reply.ticket.boot = BootNonce(rng.number()),
        NodeMessage::ChangeMembers(question) => question.ticket.counter = rng.number(),
        NodeMessage::ChangeMembersReply(reply) => reply.ticket.counter = rng.number(),
        NodeMessage::Recall(question) => question.ticket.counter = rng.number(),
        NodeMessage::RecallReply(reply) => reply.index = LogIndex(rng.number()),
    }
    message
}

fn random_request(rng: &mut SampleRng) -> Request {
    let consistency = rng.one_of(&CONSISTENCIES).1;
    let count = rng.below(20);
    let multihashes = (0..count).map(|_| rng.multihash()).collect();
    let session = SessionId { opened: LogIndex(rng.number()), number: rng.number() as u32 };
    let request_id = RequestId {
        session,
        sequence: SessionSequenceNumber(rng.number()),
        first_unanswered: SessionSequenceNumber(rng.number()),
    };
    let operation = match rng.below(7) {
        0 | 5 => {
            let block = |_| UnverifiedBlock { multihash: rng.multihash(), bytes: rng.bytes(300) };
            let blocks = (0..count).map(block).collect();
            if rng.below(2) == 0 { Operation::Put { blocks } } else { Operation::PutInSession { request_id, blocks } }
        }
        6 => Operation::DeleteInSession { request_id, multihashes },
        1 => Operation::Get { multihashes, consistency },
        2 => Operation::Stat { multihashes, consistency },
        3 => Operation::Delete { multihashes },
        _ => {
            let cursor = rng.maybe(|rng| ListCursor { after: rng.multihash(), position: rng.position() });
            Operation::List { cursor, limit: rng.number() as u32, consistency }
        }
    };
    Request { position: rng.position(), operation }
}

fn random_response(rng: &mut SampleRng) -> Response {
    let count = rng.below(20);
    let operation_result = match rng.below(4) {
        0 => {
            let found = |_| match rng.below(4) {
                0 => GetResult::Absent,
                1 => GetResult::Unreadable,
                2 => GetResult::LeftOut,
                _ => GetResult::Present(rng.bytes(300)),
            };
            OperationResult::Get { blocks: (0..count).map(found).collect() }
        }
        1 => {
            let presence = |_| {
                rng.maybe(SampleRng::number)
                    .map_or(BlockPresence::Absent, |length| BlockPresence::Present { length: length as u32 })
            };
            OperationResult::Stat { presences: (0..count).map(presence).collect() }
        }
        2 => {
            let listed = |_| ListedBlock { multihash: rng.multihash(), length: rng.number() as u32 };
            OperationResult::List { blocks: (0..count).map(listed).collect(), next: None }
        }
        _ => {
            let (_, Sample::Response(response)) = rng_pick(rng, "re") else {
                return Response::Refused(Refusal::OutcomeUnknown);
            };
            return response;
        }
    };
    Response::Success { position: rng.position(), result: operation_result }
}

fn rng_pick(rng: &mut SampleRng, prefix: &str) -> (String, Sample) {
    let samples: Vec<_> = fixed().into_iter().filter(|(name, _)| name.starts_with(prefix)).collect();
    let choice = rng.below(samples.len() as u64) as usize;
    samples.into_iter().nth(choice).expect("chosen below the length")
}

fn append_entries(entries: Vec<(EntryKind, Bytes)>) -> (Message, Vec<Bytes>) {
    let prev_chain = ChainDigest::from_bytes([0x11; 16]);
    let (mut chain, mut heads, mut bodies) = (prev_chain, Vec::new(), Vec::new());
    for (number, (kind, body)) in entries.into_iter().enumerate() {
        let entry_position = position(8, 301 + number as u64);
        let head = EntryMetadata::chained(chain, entry_position, kind, body.len() as u32, BodyDigest::of(&body));
        chain = head.chain;
        heads.push(head);
        bodies.push(body);
    }
    let message = AppendEntries {
        term: Term(8),
        stream: ReplicationStreamEpoch(4),
        prev: position(7, 300),
        prev_chain,
        heads,
        leader_commit: LogIndex(299),
    };
    (Message::AppendEntries(message), bodies)
}

fn membership() -> Membership {
    let member = |id: u64| (NodeId(id), Incarnation::from_bytes([id as u8; 16]));
    let mut membership = Membership::of_voters((1..=3).map(member));
    membership.outgoing.extend([member(1), member(2)]);
    membership.learners.extend([member(400)]);
    membership.removed_through = Some(NodeId(399));
    membership.addresses.extend([(NodeId(400), "10.0.0.4:4001".to_owned())]);
    membership
}

fn status() -> NodeStatus {
    let member = |node, connection| MemberStatus {
        node: NodeId(node),
        kind: if node < 3 { MemberKind::Voter } else { MemberKind::Learner },
        connection,
        address: Some(address()),
        match_index: Some(LogIndex(300)),
        payload_lag_bytes: (node != 2).then_some(node << 30),
    };
    NodeStatus {
        cluster: ClusterId::from_bytes([0xc1; 16]),
        node: NodeId(1),
        incarnation: Incarnation::from_bytes([1; 16]),
        release: "blockraft 0.1.0".to_owned(),
        uptime_ms: 86_400_000,
        groups: vec![GroupStatus {
            group: GroupId(3),
            role: Role::Leader,
            term: Term(8),
            leader: Some(NodeId(1)),
            log_first: LogIndex(250),
            log_last: position(8, 304),
            lost_tail: Some(LostLogTail { term: Term(7), index: LogIndex(306) }),
            commit_index: LogIndex(303),
            last_applied: position(8, 302),
            blocks: 12,
            block_bytes: 3_145_728,
            reserve: Some(QuorumSafetyMargin::Short { far: vec![NodeId(2)] }),
            members: vec![member(1, Connection::Itself), member(2, Connection::Up), member(3, Connection::Down)],
        }],
    }
}

pub(crate) fn ticket() -> RemoteRequestId {
    RemoteRequestId {
        incarnation: Incarnation::from_bytes([5; 16]),
        boot: BootNonce(0x0123_4567_89ab_cdef),
        counter: 42,
    }
}

fn address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 4001))
}

const fn position(term: u64, index: u64) -> Position {
    Position { term: Term(term), index: LogIndex(index) }
}

const HASHES: [HashCode; 5] =
    [HashCode::Sha2_256, HashCode::Sha2_512, HashCode::Blake3, HashCode::Blake2b256, HashCode::Sha3_256];

const CONSISTENCIES: [(&str, Consistency); 3] =
    [("local", Consistency::Local), ("confirmed", Consistency::Confirmed), ("linearizable", Consistency::Linearizable)];

const ELSEWHERE: [(&str, RetryElsewhereReason); 5] = [
    ("no-leader", RetryElsewhereReason::NoLeader),
    ("no-quorum", RetryElsewhereReason::NoQuorum),
    ("behind", RetryElsewhereReason::Behind),
    ("stopping", RetryElsewhereReason::Stopping),
    ("unreadable", RetryElsewhereReason::Unreadable),
];

const LATER: [(&str, RetryLaterReason); 4] = [
    ("overloaded", RetryLaterReason::Overloaded),
    ("no-leader", RetryLaterReason::NoLeader),
    ("disk-full", RetryLaterReason::DiskFull),
    ("not-enough-copies", RetryLaterReason::NotEnoughCopies),
];

const GIVE_UP: [(&str, GiveUpReason); 6] = [
    ("hash-mismatch", GiveUpReason::HashMismatch { number: 2 }),
    ("block-too-long", GiveUpReason::BlockTooLong { number: 2, bytes: 5 << 20, bytes_max: 2 << 20 }),
    ("malformed", GiveUpReason::Malformed),
    ("version", GiveUpReason::Version { supported: 1 }),
    ("forbidden", GiveUpReason::Forbidden),
    ("session-expired", GiveUpReason::SessionExpired),
];
