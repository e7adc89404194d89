//! Command errors, with Kubo's wording.

use std::any::Any;
use std::error::Error;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use blockraft_blocks::Cid;
use blockraft_catalog::PinRoot;
use blockraft_files::{CatError, ExportError, FetchError, ListError, OpenRootError, ResolvePathError};
use blockraft_node::swarm::{SwarmError, SwarmErrorKind};
use blockraft_node::{ErrorKind, PinError, error_kind};
use serde_json::{Value, json};

use crate::quorum_failure::marked;
use crate::rpc::json::json as answer;
use crate::rpc::upload_rate::is_too_slow;

/// A failed command.
#[derive(Debug)]
pub(crate) struct RpcError {
    fault: RpcErrorKind,
    kind: ErrorKind,
    message: String,
}

/// The kind of an error, by who can fix it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RpcErrorKind {
    /// The client sent invalid arguments.
    Request,
    /// The operation failed, because of the cluster's state or the block that the client asked for.
    Operation,
    /// A quota or disk is full. The operator must enlarge it.
    Space,
    /// The client uploaded too slowly.
    SlowUpload,
    /// The token's scope is too narrow. The operator must issue a wider one.
    Scope,
}

impl RpcError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { fault: RpcErrorKind::Operation, kind: ErrorKind::Failed, message: message.into() }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self { fault: RpcErrorKind::Request, kind: ErrorKind::Invalid, message: message.into() }
    }

    pub(crate) fn too_slow(message: impl Into<String>) -> Self {
        Self { fault: RpcErrorKind::SlowUpload, kind: ErrorKind::Failed, message: message.into() }
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self { fault: RpcErrorKind::Scope, kind: ErrorKind::Forbidden, message: message.into() }
    }

    /// Adds `subject`, such as the argument that failed, to the message.
    pub(crate) fn about(self, subject: &str) -> Self {
        Self { message: format!("{subject}: {}", self.message), ..self }
    }

    /// Adds a detail in parentheses.
    pub(crate) fn noting(self, detail: &str) -> Self {
        Self { message: format!("{} ({detail})", self.message), ..self }
    }

    /// The error for an absent block. Clients match on the wording of an offline Kubo.
    pub(crate) fn absent(cid: &Cid) -> Self {
        let message = format!("block was not found locally (offline): ipld: could not find {cid}");
        Self { kind: ErrorKind::MissingBlock, ..Self::new(message) }
    }

    pub(crate) const fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// The error in the format that Kubo's clients read, as a whole response or as the last line of one.
    pub(crate) fn to_json(&self) -> Value {
        let code = match self.fault {
            RpcErrorKind::Request => 1,
            RpcErrorKind::Operation | RpcErrorKind::Space | RpcErrorKind::SlowUpload | RpcErrorKind::Scope => 0,
        };
        json!({ "Message": self.message, "Code": code, "Type": "error" })
    }
}

/// Uses the message of the error and all its causes.
impl<E: Error + Send + Sync + 'static> From<E> for RpcError {
    fn from(error: E) -> Self {
        if let Some(cid) = absent_block(&error) {
            return Self::absent(cid);
        }
        if let Some(PinError::Incomplete { missing, .. }) = (&error as &dyn Any).downcast_ref()
            && let Some(first) = missing.first()
        {
            return Self::absent(&PinRoot::any(first.dag_node).cid());
        }
        let mut fault = error_kind_of(&error).unwrap_or(RpcErrorKind::Operation);
        let mut message = error.to_string();
        let mut cause = error.source();
        while let Some(error) = cause {
            fault = error_kind_of(error).unwrap_or(fault);
            message = format!("{message}: {error}");
            cause = error.source();
        }
        let kind = error_kind(&error);
        if matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
            fault = RpcErrorKind::Space;
        }
        Self { fault, kind, message }
    }
}

impl IntoResponse for RpcError {
    fn into_response(self) -> Response {
        let status = match self.fault {
            RpcErrorKind::Request => StatusCode::BAD_REQUEST,
            RpcErrorKind::Operation => StatusCode::INTERNAL_SERVER_ERROR,
            // Use 507 when a valid request's result can't be stored for lack of space: 413 is only about the size of
            // the request, and 429 implies that waiting helps.
            RpcErrorKind::Space => StatusCode::INSUFFICIENT_STORAGE,
            RpcErrorKind::SlowUpload => StatusCode::REQUEST_TIMEOUT,
            RpcErrorKind::Scope => StatusCode::FORBIDDEN,
        };
        let Self { fault, kind, message } = self;
        marked(kind, message, move |message| {
            answer(status, &Self { fault, kind, message: message.to_owned() }.to_json())
        })
    }
}

/// The error kind that one cause in a chain implies for the whole error, if any.
fn error_kind_of(error: &(dyn Error + 'static)) -> Option<RpcErrorKind> {
    if let Some(SwarmError { kind: SwarmErrorKind::Invalid, .. }) = error.downcast_ref() {
        return Some(RpcErrorKind::Request);
    }
    if matches!(error.downcast_ref(), Some(PinError::NotAllowed | PinError::OwnerAbsent)) {
        return Some(RpcErrorKind::Scope);
    }
    is_too_slow(error).then_some(RpcErrorKind::SlowUpload)
}

/// The absent block that caused an error of `blockraft-files`.
fn absent_block(error: &dyn Any) -> Option<&Cid> {
    let fetch = match (error.downcast_ref(), error.downcast_ref(), error.downcast_ref(), error.downcast_ref()) {
        (Some(CatError::Fetch(fetch)), ..)
        | (_, Some(ListError::Fetch(fetch)), ..)
        | (_, _, Some(OpenRootError::Fetch(fetch)), _)
        | (.., Some(ResolvePathError::Fetch(fetch))) => Some(fetch),
        _ => error.downcast_ref(),
    };
    match (fetch, error.downcast_ref()) {
        (Some(FetchError::Absent(absent)), _) | (_, Some(ExportError::Absent(absent))) => Some(&absent.cid),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use axum::response::IntoResponse;
    use blockraft_files::{BlockAccessError, ImportError};
    use blockraft_node::{NotProposedReason, PinError, QuotaChargeError, WriteError};

    use super::RpcError;

    #[test]
    fn an_import_beyond_the_quota_gets_status_507() {
        let error = ImportError::from(BlockAccessError::new("putting", QuotaChargeError::OverQuota));
        assert_eq!(RpcError::from(error).into_response().status(), 507);
    }

    #[test]
    fn a_message_that_only_quotes_a_full_disk_gets_status_500() {
        let error = std::io::Error::other(NotProposedReason::DiskFull.to_string());
        assert_eq!(RpcError::from(error).into_response().status(), 500);
    }

    #[test]
    fn a_full_disk_gets_status_507_and_names_no_time_limit() {
        let full = WriteError::NotProposed {
            within: Duration::from_secs(10),
            reason: NotProposedReason::DiskFull,
            leader: None,
        };
        for failure in [RpcError::from(BlockAccessError::new("putting", full.clone())), PinError::from(full).into()] {
            assert!(failure.message().contains("not written: a member's disk is full"), "{failure:?}");
            assert_eq!(failure.into_response().status(), 507);
        }
    }
}
