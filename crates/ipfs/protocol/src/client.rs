//! The protocol of native clients: one [`Request`] frame, one [`Response`] frame.
//!
//! Blocks are identified by multihash: the codec of a CID is up to the client, and identity CIDs are sent only as
//! roots. Block bytes are sent unencoded, and the receiver hashes them. Until then, a block is an [`UnverifiedBlock`].
//!
//! Every response includes the log position at which it is valid, and every request the highest position that the
//! client has seen. So a client that switches between nodes never reads older state than it has already seen.

mod any_request;
mod audit;
mod bucket;
mod bucket_frame;
mod bucket_result;
mod cid_bytes;
mod cluster_time;
mod consistency;
pub mod dag;
mod dag_change;
mod dag_frame;
mod dump;
mod dump_frame;
mod health;
mod inspection;
mod inspection_frame;
mod key_report;
mod leadership;
mod limits;
mod open_import;
pub mod owner;
mod pin_edit;
mod pin_options;
mod pin_search;
mod put_progress;
mod put_times;
mod put_times_frame;
pub mod reference;
mod refusal;
mod report;
mod request;
mod response;
mod status;
pub mod swarm;
mod swarm_frame;

pub use any_request::AnyRequest;
pub use audit::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope};
pub use bucket::{BucketOperation, BucketPhase, BucketStatus, BucketTraffic, MemberBucketStatus};
pub use bucket_result::BucketResult;
pub use cluster_time::ClusterTime;
pub use consistency::Consistency;
pub use dag::{DagOperation, DagResult};
pub use dag_change::DagChange;
pub use dag_frame::{DagRequest, DagResponse};
pub use dump::{DUMP_BLOCKS_MAX, DUMP_BYTES_MAX, DumpOperation, DumpResult};
pub use health::{NodeHealth, StoreHealth};
pub use inspection::{InspectionRequest, InspectionResult, ScrubCursor, ScrubPage, SettingStatus};
pub use key_report::{IpnsKeyReport, MissingKey};
pub use leadership::{LeaderTransfer, LeaderTransferRefusal};
pub use limits::{BLOCKS_MAX, RELEASE_BYTES_MAX, STATUS_ROWS_MAX};
pub use open_import::OpenImport;
pub use owner::{ListedOwner, OwnerRemovalOutcome, OwnerUpdate, PinOwnerAndLifetime};
pub use pin_edit::PinEdit;
pub use pin_options::{PinOptions, PinOutcome, UnpinExtentFilter, UnpinNames, UnpinOptions};
pub use pin_search::{PinRow, PinRows, PinSearch};
pub use put_progress::{PutProgress, PutProgressRequest};
pub use put_times::{Histogram, PutStageDurations, PutStageLatencies, STAGE_BYTES_MAX, STAGES_MAX};
pub use put_times_frame::PutTimesRequest;
pub use reference::{ListedReference, Reference, ReferenceChange, ReferenceVersion, VersionRetention};
pub use refusal::{GiveUpReason, LeaderHint, Refusal, RetryElsewhereReason, RetryLaterReason};
pub use report::{MemberReport, PeerReport};
pub use request::{ListCursor, Operation, Request, UnverifiedBlock};
pub use response::{
    BlockPresence, ChangeMembersOutcome, DeleteOutcome, GetResult, ListedBlock, OperationResult, PutOutcome, Response,
};
pub use status::{Connection, GroupStatus, MemberKind, MemberStatus, NodeStatus, QuorumSafetyMargin};
