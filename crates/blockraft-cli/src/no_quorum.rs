//! Uses the cluster's health verdict to explain why a command timed out.

use std::time::Duration;

use blockraft_client::internal::reports::observe;
use blockraft_client::{Client, ClientConfig};
use blockraft_protocol::health::HealthVerdict;
use blockraft_server::internal::recorded_names;
use tokio::time::timeout;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

/// Returns a command's result. If the command timed out because the cluster accepts no writes, returns an error that
/// says why and what to do instead.
pub(crate) async fn explain(
    ended: Result<CliExitCode, CommandError>,
    output: &Output,
) -> Result<CliExitCode, CommandError> {
    let (exit, has_timed_out) = match &ended {
        Ok(exit) => (*exit, output.has_reported_timeout()),
        Err(failure) => (failure.exit, failure.timeout.is_some()),
    };
    let is_unexplained = exit == CliExitCode::Unknown || (exit == CliExitCode::Failed && has_timed_out);
    let Some(config) = is_unexplained.then(ConnectionArguments::config_in_use).flatten() else { return ended };
    match timeout(VERDICT_TIMEOUT, Box::pin(verdict(config))).await {
        Ok(Some(verdict)) if verdict.explains_failed_writes() => Err(explained(exit, ended.err(), &verdict)),
        Ok(_) | Err(_) => ended,
    }
}

async fn verdict(mut config: ClientConfig) -> Option<HealthVerdict> {
    config.options.connect_time_max = config.options.connect_time_max.min(MEMBER_TIMEOUT);
    let client = Client::connect(config).await.ok()?;
    let observing = async { observe(&client, &client.status_all().await).await };
    let (seen, names) = tokio::join!(observing, recorded_names(&client));
    client.close().await;
    Some(HealthVerdict::of(&seen).with_names(names))
}

fn explained(exit: CliExitCode, failure: Option<CommandError>, verdict: &HealthVerdict) -> CommandError {
    let attempt = failure.as_ref().map(|failure| format!("{}; ", without_members(failure)));
    let hint = failure.and_then(|failure| failure.hint);
    let message = format!("{}{}: {}", attempt.unwrap_or_default(), verdict.state.as_str(), verdict.summary());
    let hints: Vec<String> = hint.into_iter().chain(verdict.next_step.clone()).collect();
    CommandError::new(exit, message).hint(hints.join(". "))
}

/// Returns the error message without its list of member failures. That list would blame the members that are up, since
/// they are the ones that timed out.
fn without_members(failure: &CommandError) -> String {
    let Some(timeout) = &failure.timeout else { return failure.message.clone() };
    match failure.message.split_once(&timeout.to_string()) {
        Some((attempt, _)) => format!("{attempt}{}", timeout.outline()),
        None => failure.message.clone(),
    }
}

/// The timeout for each member's response. It is short because the user has already waited for the command's own
/// timeout.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
const VERDICT_TIMEOUT: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use blockraft_client::unavailable::{MemberFailure, MemberFailureKind};
    use blockraft_client::{BucketError, PutError, Unavailable};
    use blockraft_files::{AddError, BlockAccessError};
    use blockraft_protocol::health::{ClusterObservations, HealthVerdict};
    use blockraft_types::NodeId;

    use super::explained;
    use crate::exit::{CliExitCode, CommandError};

    #[test]
    fn the_verdict_replaces_the_list_of_members_that_waited() {
        let address = "127.0.0.1:4001".parse().unwrap();
        let error = Unavailable {
            members: vec![MemberFailure { node: NodeId(1), address, failure: MemberFailureKind::NoResponse }],
        };
        let verdict = HealthVerdict::of(&ClusterObservations::default());
        let failure = explained(CliExitCode::Failed, Some(CommandError::failed("adding x", &error)), &verdict);
        assert_eq!(failure.message, "adding x: no member completed the request in time; no quorum: no member responds");
        assert_eq!(failure.hint, verdict.next_step);
    }

    #[test]
    fn a_timeout_is_known_by_its_type_and_not_by_its_words() {
        let address = "127.0.0.1:4001".parse().unwrap();
        let error = Unavailable {
            members: vec![MemberFailure { node: NodeId(1), address, failure: MemberFailureKind::NoResponse }],
        };
        let added = AddError::from(BlockAccessError::new("putting blocks", PutError::Unavailable(error.clone())));
        assert!(CommandError::failed("adding x", &added).timeout.is_some());
        assert!(CommandError::failed("attaching", &BucketError::Unavailable(error.clone())).timeout.is_some());
        assert!(CommandError::failed("adding x", &std::io::Error::other(error.to_string())).timeout.is_none());
    }
}
