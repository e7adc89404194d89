//! Describes the validity of certificates, and advises on certificates that aren't valid now.

use blockraft_client::ConnectError;
use blockraft_client::unavailable::MemberFailureKind;
use blockraft_transport_quic::pki::credentials::CredentialsError;

/// Describes when a certificate expires or expired, for an operator. `days_left` is negative after the expiry.
pub(crate) fn in_words(days_left: i64) -> String {
    match days_left {
        ..-1 => format!("its certificate ended {} days ago", -1 - days_left),
        -1 => "its certificate ended within the last day".to_owned(),
        0 => "its certificate ends within a day".to_owned(),
        1.. => format!("its certificate ends in {days_left} days"),
    }
}

/// Returns advice for a connection that failed because the client and a node trust different certificate authorities.
pub(crate) fn problem_with_authority(error: &ConnectError) -> Option<String> {
    let ConnectError::Unreachable { source, .. } = error else { return None };
    let is_foreign = |failure_kind: &MemberFailureKind| matches!(failure_kind, MemberFailureKind::Connect(error) if error.is_untrusted());
    source.members.iter().any(|member| is_foreign(&member.failure)).then(|| {
        "the client credentials belong to another cluster, or are older than the cluster's secret or CA: copy a \
         current client directory from a member, or see `blockraft client renew --help`"
            .to_owned()
    })
}

/// Advice for a failed connection if the certificate of the client or of a node isn't valid now.
pub(crate) fn problem_with_time(error: &ConnectError) -> Option<String> {
    let source = match error {
        ConnectError::Credentials(CredentialsError::Ended { .. }) => {
            return Some("see `blockraft client renew --help`, or is this machine's clock wrong?".to_owned());
        }
        ConnectError::Unreachable { source, .. } => source,
        _ => return None,
    };
    let of_another_time = |failure_kind: &MemberFailureKind| matches!(failure_kind, MemberFailureKind::Connect(error) if error.is_certificate_outdated());
    let nodes = source.members.iter().filter(|member| of_another_time(&member.failure));
    let nodes: Vec<String> = nodes.map(|member| member.node.to_string()).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "the certificate of node {} isn't valid now: see `blockraft members renew --help`, or fix the wrong clock",
            nodes.join(", ")
        )
    })
}
