//! Aborts an upload whose token is revoked. A stalled upload would keep its import open, and so protect all newer
//! garbage from GC.

use std::time::Duration;

use axum::body::Body;
use blockraft_node::{Consistency, Node, QuotaChargeError};
use futures::{StreamExt, stream};
use tokio::time::sleep;

use crate::caller::Caller;
use crate::token::{Token, TokenName};

/// Wraps `body` so that it ends with an error once the caller's token is revoked.
pub(crate) fn until_revoked(body: Body, node: &Node, caller: &Caller) -> Body {
    let Caller::Holder(name, token) = caller else { return body };
    let pieces = body.into_data_stream().take_until(Box::pin(removal(node.clone(), name.clone(), token.clone())));
    let checked = stream::unfold(pieces, |mut pieces| async move {
        let piece = pieces.next().await;
        let piece = piece.or_else(|| pieces.take_result().map(|()| Err(axum::Error::new(QuotaChargeError::Ended))))?;
        Some((piece, pieces))
    });
    Body::from_stream(checked.fuse())
}

async fn removal(node: Node, name: TokenName, token: Token) {
    loop {
        sleep(POLL_PERIOD).await;
        // Read in a separate task: this future is polled only when the body is, and a suspended read would keep one of
        // the node's few read slots.
        let node = node.clone();
        let label = name.token_label();
        if let Ok(Ok(found)) = tokio::spawn(async move { node.reference(label, Consistency::Local).await }).await
            && found.value.is_none_or(|reference| reference.target != token.to_target())
        {
            return;
        }
    }
}

const POLL_PERIOD: Duration = Duration::from_secs(1);
