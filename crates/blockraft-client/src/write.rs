//! Writing in the client's session, with retries until the outcome is known.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::{GiveUpReason, Operation, OperationResult};
use blockraft_types::RequestId;
use tokio::time::timeout_at;

use crate::attempts::RetryState;
use crate::pool::{ClusterRequestError, MemberPool, MemberResponse, RequestKind};
use crate::session::{PendingCommands, Session};
use crate::typed_request::TypedRequest;

impl MemberPool {
    /// Applies a write exactly once: one command per block, or a single command if there are no blocks. `operation`
    /// builds the request from the request id of the first command.
    ///
    /// If the session expired before any command was carried out, the write is repeated in a new session.
    pub(crate) async fn write<Q: TypedRequest>(
        self: &Arc<Self>,
        names: &[Multihash],
        operation: impl Fn(RequestId) -> Q,
        attempts: &mut RetryState,
    ) -> Result<MemberResponse<Q::Output>, ClusterRequestError> {
        self.write_keeping_request_ids(names, operation, attempts).await.map_err(|(error, _)| error)
    }

    /// Like [`write`](Self::write), but an error may include the pending commands. Until it drops them, the caller can
    /// use their request ids to query the outcomes.
    pub(crate) async fn write_keeping_request_ids<Q: TypedRequest>(
        self: &Arc<Self>,
        names: &[Multihash],
        operation: impl Fn(RequestId) -> Q,
        attempts: &mut RetryState,
    ) -> Result<MemberResponse<Q::Output>, (ClusterRequestError, Option<PendingCommands>)> {
        loop {
            let session = self.session(attempts).await.map_err(|error| (error, None))?;
            let begun = timeout_at(attempts.deadline(), session.begin(names.to_vec())).await;
            let Ok(begun) = begun else {
                return Err((ClusterRequestError::Unavailable(self.too_late(attempts)), None));
            };
            let request_id = begun.request_id();
            match self.ask(&operation(request_id), RequestKind::Repeatable, attempts).await {
                // The session has expired, so retry in a new one. That can't apply the write twice: if an earlier
                // attempt could have been applied, the error would be `Unknown` instead.
                Err(ClusterRequestError::Refused { reason: GiveUpReason::SessionExpired, .. }) => {
                    self.forget(&session).await;
                }
                Ok(response) => {
                    begun.mark_responded(request_id);
                    return Ok(response);
                }
                Err(error) => return Err((error, Some(begun))),
            }
        }
    }

    /// The current session, opened if necessary.
    async fn session(self: &Arc<Self>, attempts: &mut RetryState) -> Result<Arc<Session>, ClusterRequestError> {
        let Ok(mut current) = timeout_at(attempts.deadline(), self.session.0.lock()).await else {
            return Err(ClusterRequestError::Unavailable(self.too_late(attempts)));
        };
        if let Some(session) = &*current {
            return Ok(Arc::clone(session));
        }
        // Opening a session is safe to retry like a read: a retry may open a second session, but the unused one
        // expires.
        match self.ask(&Operation::OpenSession, RequestKind::Read, attempts).await?.result {
            OperationResult::SessionOpened { session } => {
                tracing::debug!(%session, "session_opened");
                let session = Arc::new(Session::new(session));
                *current = Some(Arc::clone(&session));
                Ok(session)
            }
            _ => unreachable!("the pool returns only responses that match the request type"),
        }
    }

    async fn forget(&self, expired: &Arc<Session>) {
        let mut current = self.session.0.lock().await;
        if current.as_ref().is_some_and(|session| Arc::ptr_eq(session, expired)) {
            tracing::info!("session_expired");
            *current = None;
        }
    }
}
