//! Implements `blockraft pin add --fetch`, and describes the state of fetches for `pin ls CID`.

use std::cell::Cell;
use std::time::{Duration, Instant};

use blockraft_blocks::Cid;
use blockraft_catalog::Owner;
use blockraft_client::{
    Client, FetchPhase, FetchRequestOutcome, FetchStatus, PinExtent, PinId, PinOptions, PinOutcome, PinSet, SwarmError,
};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use blockraft_input::value;
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use crate::block_counter::BlockCounter;
use crate::commands::pin::outcome::{print_outcome, word_of};
use crate::exit::{CliExitCode, CommandError, causes};
use crate::output::Output;
use crate::reachability::MemberReachability;
use crate::swarm_failure::exit_of;

/// Sends a pin request for each root, and then waits for the cluster to fetch the missing blocks. Each result is
/// printed as soon as it is known.
pub(super) async fn add(
    client: &Client,
    pins: &PinSet,
    owner: Option<&Owner>,
    roots: &[Cid],
    options: &PinOptions,
    origins: &[String],
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let reachability = MemberReachability::default();
    let mut placed = Vec::new();
    let mut exit = CliExitCode::Done;
    let notice =
        FetchContinuesNotice { options, owner, unfinished: Cell::new(0), output: Output::new(output.format()) };
    let mut cids = core::pin::pin!(reachability.while_reachable(roots));
    while let Some(cid) = cids.next().await {
        // Count this request as unfinished before sending it: even without a response, the cluster may accept it and
        // start fetching.
        notice.unfinished.set(placed.len() + 1);
        let ordered =
            BlockCounter::new(output.format()).of_pin(client, cid, pins.add_or_fetch(cid, options, origins)).await;
        let result = match ordered {
            Ok(FetchRequestOutcome::Placed(pin)) => {
                placed.push((cid, pin));
                continue;
            }
            Ok(FetchRequestOutcome::Needless(outcome)) => Ok(word_of(outcome)),
            Err(error) => {
                reachability.heard(exit_of(&error));
                Err(CommandError::new(exit_of(&error), causes(&error)).caused_by(&error))
            }
        };
        notice.unfinished.set(placed.len());
        exit = exit.max(print_outcome(cid, options.extent, result, output)?);
        output.flush()?;
    }
    reachability.report(roots.len(), output);
    let watch = FetchProgressDisplay { tally: BlockCounter::new(output.format()), totals: Cell::default(), notice };
    let mut ends = stream::iter(placed).map(|(cid, pin)| watch.follow(client, cid, pin)).buffer_unordered(FOLLOWED_MAX);
    while let Some((cid, ended)) = ends.next().await {
        let is_lost = ended.as_ref().is_err_and(|error| exit_of(error) == CliExitCode::Unreachable);
        let result = ended.map(|()| word_of(PinOutcome::Pinned)).map_err(|error| match error {
            SwarmError::Unfetched { .. } => CommandError::new(exit_of(&error), causes(&error)),
            error => CommandError::new(
                CliExitCode::Unknown,
                format!("the fetch continues, but its progress can't be read: {}", causes(&error)),
            ),
        });
        watch.notice.unfinished.set(watch.notice.unfinished.get().saturating_sub(1));
        let mut printed = Ok(CliExitCode::Done);
        watch.tally.suspend(|| printed = print_outcome(cid, options.extent, result, output));
        exit = exit.max(printed?);
        output.flush()?;
        if is_lost {
            break;
        }
    }
    Ok(exit)
}

/// Displays the progress of the fetches.
struct FetchProgressDisplay<'a> {
    tally: BlockCounter,
    /// The number of blocks and bytes pinned so far, summed over all pins being watched.
    totals: Cell<(u64, u64)>,
    notice: FetchContinuesNotice<'a>,
}

impl FetchProgressDisplay<'_> {
    async fn follow<'a>(&self, client: &Client, cid: &'a Cid, pin: PinId) -> (&'a Cid, Result<(), SwarmError>) {
        let mut counted = (0, 0);
        let mut moved = Instant::now();
        let mut said = None;
        let look = |status: &FetchStatus| {
            let now = status.progress.map_or(counted, |progress| (progress.blocks, progress.bytes));
            let (blocks, bytes) = self.totals.get();
            let blocks = blocks - counted.0 + now.0;
            let bytes = bytes - counted.1 + now.1;
            self.totals.set((blocks, bytes));
            self.tally.show(&format!("fetching {} pins; pinned", self.notice.unfinished.get()), blocks, bytes);
            if core::mem::replace(&mut counted, now) != now {
                moved = Instant::now();
            }
            let is_stuck = !status.asked.is_empty() || moved.elapsed() >= SILENCE_MAX;
            if is_stuck && matches!(status.phase, FetchPhase::Running(_)) && said != sentence(status) {
                said = sentence(status);
                let text = said.as_deref().unwrap_or_default();
                self.tally.suspend(|| self.notice.output.warn(escaped(format_args!("{cid}: {text}"))));
            }
        };
        (cid, client.pin_set().until_fetched(pin, look).await)
    }
}

/// If the command exits early, tells the user that its fetches continue.
struct FetchContinuesNotice<'a> {
    options: &'a PinOptions,
    owner: Option<&'a Owner>,
    unfinished: Cell<usize>,
    /// A separate output handle, used only to print the notice to standard error.
    output: Output,
}

impl Drop for FetchContinuesNotice<'_> {
    fn drop(&mut self) {
        if self.unfinished.get() > 0 {
            self.output.warn(advice(self.options, self.owner));
        }
    }
}

fn advice(options: &PinOptions, owner: Option<&Owner>) -> String {
    let mut remove = ShellCommand::new("blockraft pin rm");
    if options.extent == PinExtent::Direct {
        remove = remove.flag("--direct");
    }
    remove = match options.name.as_str() {
        "" => remove.flag("--nameless"),
        name => remove.option("--name", name),
    };
    let list = ShellCommand::new("blockraft pin ls");
    let (list, remove) = match owner {
        Some(owner) => (list.flag("--long").option("--owner", owner), remove.option("--owner", owner)),
        None => (list.operand("CID"), remove),
    };
    format!("fetching continues in the cluster: `{list}` shows a fetch, and `{}` cancels it", remove.operand("CID"))
}

/// Describes the state of an incomplete pin's fetch, as a sentence and as JSON. Returns `None` if no fetch is running
/// or has failed, or if the node can't report its state.
pub(super) async fn describe(client: &Client, root: &Cid, extent: PinExtent, name: &str) -> Option<(String, Value)> {
    let options = PinOptions::new(extent).named(name);
    let status = client.pin_set().fetch_status_of(root, &options).await.ok()?;
    let (node, failure) = match &status.phase {
        FetchPhase::Running(node) => (Some(node.0), None),
        FetchPhase::Failed(reason) => (None, Some(reason)),
        _ => return None,
    };
    let missing = status.missing.as_ref().map(Cid::to_string);
    Some((sentence(&status)?, json!({ "node": node, "failure": failure, "missing": missing, "asked": status.asked })))
}

fn sentence(status: &FetchStatus) -> Option<String> {
    let mut parts = vec![match &status.phase {
        FetchPhase::Running(node) => format!("node {node} fetches"),
        FetchPhase::Failed(reason) => format!("the fetch has failed: {reason}"),
        _ => return None,
    }];
    parts.extend(status.missing.iter().map(|cid| format!("block {cid} is missing")));
    parts.extend((!status.asked.is_empty()).then(|| format!("asked {}", status.asked.join("; "))));
    Some(parts.join("; "))
}

/// Checks that an origin (a peer to fetch from) looks like a multiaddress. The node validates it fully if it has to
/// fetch.
pub(super) fn parse_origin(text: &str) -> Result<String, String> {
    let text = value::clean(text);
    match text.starts_with('/') && ["/p2p/", "/ipfs/", "/http"].iter().any(|part| text.contains(part)) {
        true => Ok(text.to_owned()),
        false => Err(NO_ORIGIN.to_owned()),
    }
}

const NO_ORIGIN: &str = "expected an address with a peer id, such as /ip4/192.0.2.7/tcp/4001/p2p/12D3KooW…, or that of a \
    gateway, such as /dns4/example.org/tcp/443/https";

/// The maximum number of fetches whose status is polled at the same time. The other fetches continue without being
/// polled.
const FOLLOWED_MAX: usize = 32;

/// After this time without progress, the user is warned that a fetch is stuck, even if the node has no peers to ask for
/// the blocks.
const SILENCE_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::{PinOptions, advice};

    #[test]
    fn the_advised_removal_selects_the_pin_of_the_fetch() {
        assert!(advice(&PinOptions::default(), None).contains("pin rm --nameless CID"));
        assert!(advice(&PinOptions::default().named("a$b"), None).contains("pin rm --name 'a$b' CID"));
        assert!(
            advice(&PinOptions::default(), Some(&"bob".parse().unwrap())).contains("pin rm --nameless --owner bob CID")
        );
    }
}
