//! Explains a command that timed out with the cluster's health verdict.

use std::time::Duration;

use blockraft_client::reports::observe;
use blockraft_client::{Client, ClientConfig};
use blockraft_health::Verdict;
use tokio::time::timeout;

use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure, TIMED_OUT};
use crate::output::Output;

/// Passes on the end of a command. If the cluster accepts no writes, the last error says why, and what to do.
pub(crate) async fn explain(ended: Result<Exit, Failure>, output: &Output) -> Result<Exit, Failure> {
    let (exit, has_timed_out) = match &ended {
        Ok(exit) => (*exit, output.has_reported_timeout()),
        Err(failure) => (failure.exit, failure.message.contains(TIMED_OUT)),
    };
    let is_unexplained = exit == Exit::Unknown || (exit == Exit::Failed && has_timed_out);
    let Some(config) = is_unexplained.then(ConnectionArguments::config_in_use).flatten() else { return ended };
    match timeout(VERDICT_TIMEOUT, Box::pin(verdict(config))).await {
        Ok(Some(verdict)) if verdict.explains_failed_writes() => Err(explained(exit, ended.err(), &verdict)),
        Ok(_) | Err(_) => ended,
    }
}

async fn verdict(mut config: ClientConfig) -> Option<Verdict> {
    config.options.connect_time_max = config.options.connect_time_max.min(MEMBER_TIMEOUT);
    let client = Client::connect(config).await.ok()?;
    let seen = observe(&client, &client.status_all().await).await;
    client.close().await;
    Some(Verdict::of(&seen))
}

fn explained(exit: Exit, failure: Option<Failure>, verdict: &Verdict) -> Failure {
    let (message, hint) = failure.map_or((None, None), |failure| (Some(failure.message), failure.hint));
    // The list that follows would blame the members that are up, since they are the ones that waited.
    let attempt = message.map(|message| match message.split_once(TIMED_OUT) {
        Some((attempt, _)) => format!("{attempt}{TIMED_OUT}; "),
        None => format!("{message}; "),
    });
    let message = format!("{}{}: {}", attempt.unwrap_or_default(), verdict.state.as_str(), verdict.summary());
    let hints: Vec<String> = hint.into_iter().chain(verdict.next_step.clone()).collect();
    Failure { exit, message, hint: Some(hints.join(". ")) }
}

/// The user has already waited for the command's own timeout.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
const VERDICT_TIMEOUT: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use blockraft_client::Unavailable;
    use blockraft_client::unavailable::{MemberTrouble, Trouble};
    use blockraft_health::{Observations, Verdict};
    use blockraft_types::NodeId;

    use super::explained;
    use crate::exit::{Exit, Failure};

    #[test]
    fn the_verdict_replaces_the_list_of_members_that_waited() {
        let address = "127.0.0.1:4001".parse().unwrap();
        let error =
            Unavailable { members: vec![MemberTrouble { node: NodeId(1), address, trouble: Trouble::NoAnswer }] };
        let verdict = Verdict::of(&Observations::default());
        let failure = explained(Exit::Failed, Some(Failure::failed("adding x", &error)), &verdict);
        assert_eq!(failure.message, "adding x: no member did it in time; no quorum: no member responds");
        assert_eq!(failure.hint, verdict.next_step);
    }
}
