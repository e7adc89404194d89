//! Finds the pins whose expiry `pin expire` changes, and renews overdue pins.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::PinRoot;
use blockraft_client::{ClusterTime, DagError, PinEdit, PinExtent, PinOptions, PinRow, PinSearch, PinSet};
use blockraft_input::shell::ShellCommand;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::time::sleep;

use crate::commands::pin::outcome::extent_name;
use crate::exit::{CliExitCode, CommandError, of_dag};
use crate::output::Output;

pub(super) fn is_overdue(pin: &PinRow, now: ClusterTime) -> bool {
    pin.expires.is_some_and(|end| end <= now.now() / 1_000)
}

/// Sets the expiry of each overdue pin to `time`. If `pins` isn't restricted to one owner, this renews the pins of all
/// owners.
pub(super) async fn renew_overdue(
    pins: &PinSet,
    time: Option<u64>,
    now: ClusterTime,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let failed = |error| CommandError { exit: of_dag(&error), ..CommandError::failed("renewing overdue pins", &error) };
    let renewals = rows(pins).try_filter(|pin| std::future::ready(is_overdue(pin, now))).map_ok(|pin| async move {
        let mut options = PinOptions::new(pin.extent).named(pin.name.as_str());
        options.is_exact = true;
        let owned = pin.owner.iter().map(String::as_str).fold(pins.clone(), PinSet::of_owner);
        // Select an unnamed pin by its id, since nothing else distinguishes it from another unnamed pin of the same CID
        // that a pin request created.
        if pin.name.is_empty() {
            let mut edit = PinEdit::default();
            (edit.id, edit.expires) = (pin.id.clone(), Some(time));
            return Ok((owned.edit(&pin.cid, &options, &edit).await?, pin));
        }
        Ok((owned.expiring(time).set_expiry(&pin.cid, &options).await?, pin))
    });
    let mut renewals = Box::pin(renewals.try_buffered(REQUESTS_MAX));
    let mut count = 0_u64;
    let mut exit = CliExitCode::Done;
    while let Some((existed, pin)) = renewals.try_next().await.map_err(failed)? {
        let (word, ended) =
            if existed { ("expiry set", CliExitCode::Done) } else { ("not pinned", CliExitCode::Absent) };
        (count, exit) = (count + u64::from(existed), exit.max(ended));
        output.line(format!("{}  {word}  {}", pin.cid, selector(&pin)).trim_end(), || {
            let cid = pin.cid.to_string();
            let name = Some(&pin.name).filter(|name| !name.is_empty());
            json!({ "cid": cid, "type": extent_name(pin.extent), "outcome": word, "owner": pin.owner, "name": name })
        })?;
    }
    output.flush()?;
    output.remark(format_args!("overdue pins renewed: {count}"));
    Ok(exit)
}

/// Prints the options that select the existing pins of `roots`, after `pin expire` or `pin edit` found no matching pin.
pub(super) async fn suggest_options(pins: &PinSet, roots: &[Cid], output: &Output) {
    output.remark("hint: this command needs the pin's own --owner, --name and --direct; `pin ls --long` shows them");
    let [root] = roots else { return };
    let dag_node = PinRoot::for_cid(root).dag_node();
    let found = rows(pins).try_filter(|pin| std::future::ready(PinRoot::for_cid(&pin.cid).dag_node() == dag_node));
    let mut found = Box::pin(found.take(SUGGESTIONS_MAX).take_until(sleep(SEARCH_TIME)));
    while let Some(Ok(pin)) = found.next().await {
        let options = selector(&pin);
        output
            .remark(format_args!("  it is pinned with {}", if options.is_empty() { "none of them" } else { &options }));
    }
}

fn selector(pin: &PinRow) -> String {
    let mut options = ShellCommand::arguments();
    if let Some(owner) = &pin.owner {
        options = options.option("--owner", owner);
    }
    if !pin.name.is_empty() {
        options = options.option("--name", &pin.name);
    }
    if pin.extent == PinExtent::Direct {
        options = options.flag("--direct");
    }
    options.to_string()
}

fn rows(pins: &PinSet) -> impl Stream<Item = Result<PinRow, DagError>> {
    let pages = stream::try_unfold(Some(PinSearch::default()), move |search| async move {
        let Some(mut search) = search else { return Ok::<_, DagError>(None) };
        let page = pins.search(&search).await?;
        search.after = page.next;
        Ok(Some((stream::iter(page.pins).map(Ok), search.after.is_some().then_some(search))))
    });
    pages.try_flatten()
}

const REQUESTS_MAX: usize = 16;

const SUGGESTIONS_MAX: usize = 10;

const SEARCH_TIME: Duration = Duration::from_secs(3);
