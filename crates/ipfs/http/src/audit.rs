//! The records of an HTTP request for the audit log and the request log. They travel in the request's extensions.

use axum::http::request::Parts;
use axum::http::{Extensions, Method, StatusCode};
use blockraft_node::internal::{RequestLog, RequestRecord};

use crate::caller::Caller;
use crate::connections::source::RequestSource;
use crate::token::TokenScope;

/// A record for the request log; absent while that log is off.
#[derive(Clone, Debug)]
pub(crate) struct RequestLogRecord(pub(crate) RequestRecord);

/// A record for the audit log; absent unless the route is audited.
#[derive(Clone, Debug)]
pub(crate) struct AuditLogRecord(pub(crate) RequestRecord);

/// Adds the caller of an admitted request to its request log record, and starts its audit record.
///
/// Every method that may change something is audited, on new routes too. Anonymous clients without write permission
/// aren't audited, so they can't fill the log.
pub(crate) fn admit(request: &mut Parts, caller: &Caller) -> RequestRecord {
    if let Some(RequestLogRecord(record)) = request.extensions.get() {
        name(record, caller);
    }
    let method = &request.method;
    let path = request.uri.path();
    let is_anonymous = !matches!(caller, Caller::Holder(..)) && !caller.may(TokenScope::Write);
    // Don't audit reads or anonymous clients. Also skip RPC requests, which are audited per command instead, and pin
    // creation, which removes nothing.
    if method.is_safe() || is_anonymous || path.starts_with("/api/v0/") || (method == Method::POST && path == "/pins") {
        return RequestRecord::default();
    }
    let record = begin(RequestLog::Audit, &request.extensions, || format!("{method} {path}"));
    name(&record, caller);
    request.extensions.insert(AuditLogRecord(record.clone()));
    record
}

pub(crate) fn begin(log: RequestLog, request: &Extensions, action: impl FnOnce() -> String) -> RequestRecord {
    let source = RequestSource::of(request);
    RequestRecord::begin(log, source.is_remote.then_some(source.address), action)
}

pub(crate) fn name(record: &RequestRecord, caller: &Caller) {
    if let Caller::Holder(name, token) = caller {
        record.by(|| match token.owner() {
            Some(owner) => format!("token:{name} owner:{owner}"),
            None => format!("token:{name}"),
        });
    } else if matches!(caller, Caller::Local) {
        record.by(|| "local".to_owned());
    }
}

/// Ends the record, with an outcome derived from the HTTP status.
pub(crate) fn end(record: &RequestRecord, status: StatusCode) {
    record.end(|| match status.as_u16() {
        ..400 => "done".to_owned(),
        404 => "absent".to_owned(),
        500.. => format!("error: {status}"),
        _ => format!("refused: {status}"),
    });
}
