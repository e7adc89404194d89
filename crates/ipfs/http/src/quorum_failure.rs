//! Marks the responses whose errors a missing quorum may have caused.

use std::sync::Arc;

use axum::response::Response;
use blockraft_node::ErrorKind;

/// A response extension that marks an error as possibly caused by a missing quorum. It can render the response again
/// with a longer message.
#[derive(Clone)]
pub(crate) struct QuorumFailure {
    message: String,
    render: Arc<dyn Fn(&str) -> Response + Send + Sync>,
}

impl QuorumFailure {
    pub(crate) fn explained(&self, explanation: &str) -> Response {
        (self.render)(&format!("{}; {explanation}", self.message))
    }
}

/// Renders an error response. If a missing quorum can cause errors of this kind, attaches a `QuorumFailure`, so that
/// middleware can append the cluster's health verdict to the message.
///
/// Other errors aren't marked, because clients match their exact texts, such as that of an absent block.
pub(crate) fn marked(
    kind: ErrorKind,
    message: String,
    render: impl Fn(&str) -> Response + Send + Sync + 'static,
) -> Response {
    let mut response = render(&message);
    if matches!(kind, ErrorKind::TimedOut | ErrorKind::Unknown) {
        response.extensions_mut().insert(QuorumFailure { message, render: Arc::new(render) });
    }
    response
}
