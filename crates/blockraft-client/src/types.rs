//! The types of other crates that occur in the client's arguments, results and errors.
//!
//! A caller needs no further blockraft dependency. The most common types are also at the crate's root.

pub use blockraft_blocks::block::BlockVerifyError;
pub use blockraft_blocks::cid::{CidVersion, NotCidV0Error, ParseCidError, ParseCodecError};
pub use blockraft_blocks::convert::DigestTooLong;
pub use blockraft_blocks::hash::UnsupportedHash;
pub use blockraft_blocks::multihash::ParseMultihashError;
pub use blockraft_blocks::{Block, Cid, CidTarget, Codec, HashCode, Multihash};
pub use blockraft_files::{BlockAccess, BlockAccessError, PinningBackend};
pub use blockraft_protocol::client::dag::{DagNodeId, PinMetadataEntry};
pub use blockraft_protocol::client::{
    Connection, DumpOperation, DumpResult, GiveUpReason, GroupStatus, LeaderHint, MemberKind, MemberStatus,
    QuorumSafetyMargin, Refusal, RetryElsewhereReason, RetryLaterReason,
};
pub use blockraft_transport::PeerAddress;
pub use blockraft_transport::address::ParseAddressError;
pub use blockraft_transport_quic::pki::authority::CertificateValidity;
pub use blockraft_transport_quic::pki::credentials::CredentialsError;
pub use blockraft_transport_quic::pki::files::ReadSecretError;
pub use blockraft_transport_quic::subject::SubjectError;
pub use blockraft_transport_quic::{
    ClientName, ConnectError as QuicConnectError, ConnectionCloseReason as QuicRefusal, Credentials, KeyFingerprint,
    Subject,
};
pub use blockraft_types::frames::EncodeError;
pub use blockraft_types::id::ParseIdError;
pub use blockraft_types::{
    ClusterId, GroupId, ImportId, Incarnation, LogIndex, LostLogTail, MembershipChange, MembershipChangeRefusal,
    NodeId, Position, Role, Term,
};
pub use bytes::Bytes;
