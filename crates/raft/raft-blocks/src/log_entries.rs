//! Divides any number of commands into log entries, and waits for them to commit, despite elections and overload.

use blockraft_blocks::CidStore;
use blockraft_raft::{COMMAND_BYTES_MAX, Error, ErrorKind, RaftNode};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use tokio::time::{Duration, Instant, sleep};

use crate::block_app::BlockApp;
use crate::cid_command::CidCommand;
use crate::error::BlockError;

/// Groups the commands into log entries of moderate size, and passes several entries at a time to `submit`. Returns the
/// sum of the results.
///
/// After an error, it waits for the entries that are in flight. So an entry can still take effect after the call only
/// if the error is [`ErrorKind::Unknown`].
pub(crate) async fn in_entries<S: CidStore, F: Future<Output = Result<usize, BlockError>> + Send>(
    commands: impl Iterator<Item = Result<CidCommand<S>, BlockError>> + Send,
    submit: impl Fn(Vec<CidCommand<S>>) -> F + Send,
) -> Result<usize, BlockError> {
    let mut commands = commands.fuse().peekable();
    let mut under_way = stream::FuturesUnordered::new();
    let mut changed = 0;
    let mut failure = None;
    loop {
        while failure.is_none() && under_way.len() < ENTRIES_MAX && commands.peek().is_some() {
            match next_entry(&mut commands) {
                Ok(entry) => under_way.push(submit(entry)),
                Err(error) => failure = Some(error),
            }
        }
        match under_way.next().await {
            Some(Ok(count)) => changed += count,
            Some(Err(error)) if failure.is_none() || is_unknown(&error) => failure = Some(error),
            Some(Err(_)) => {}
            None => break,
        }
    }
    match failure {
        None => Ok(changed),
        Some(BlockError::Raft(error)) => Err(error.after_changes(changed).into()),
        Some(error) => Err(error),
    }
}

fn is_unknown(error: &BlockError) -> bool {
    matches!(error, BlockError::Raft(error) if error.kind() == ErrorKind::Unknown)
}

pub(crate) async fn count_changes<A: BlockApp>(
    node: &RaftNode<A>,
    entry: Vec<CidCommand<A::Store>>,
) -> Result<usize, BlockError> {
    Ok(append(node, entry).await?.into_iter().filter(|has_changed| *has_changed).count())
}

fn next_entry<S: CidStore>(
    commands: &mut core::iter::Peekable<impl Iterator<Item = Result<CidCommand<S>, BlockError>>>,
) -> Result<Vec<CidCommand<S>>, BlockError> {
    let size = |command: &CidCommand<S>| COMMAND_OVERHEAD_BYTES + command.bytes().map_or(0, Bytes::len);
    let mut entry = Vec::new();
    let mut bytes = 0;
    while entry.len() < ENTRY_COMMANDS_MAX
        && let Some(command) =
            commands.next_if(|next| bytes == 0 || next.as_ref().map_or(0, size) + bytes <= ENTRY_BYTES)
    {
        let command = command?;
        bytes += size(&command);
        entry.push(command);
    }
    Ok(entry)
}

/// Appends the entry at most once, and waits for it to commit, despite elections and overload.
///
/// Only an attempt that had no effect is repeated. While an attempt's outcome is unknown, the member resends it under
/// the same batch number.
pub(crate) async fn append<A: BlockApp>(
    node: &RaftNode<A>,
    entry: Vec<CidCommand<A::Store>>,
) -> Result<Vec<bool>, Error> {
    let start = Instant::now();
    loop {
        let extra_wait = RETRY_TIME.saturating_sub(start.elapsed());
        let error = match node.append_entries_with_extra_wait(entry.iter().cloned().map(A::command), extra_wait).await {
            Ok(replies) => return Ok(replies.iter().map(A::has_changed).collect()),
            Err(error) => error,
        };
        if error.kind() != ErrorKind::Unavailable || start.elapsed() >= RETRY_TIME {
            return Err(error);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// The maximum total size of the commands in one log entry. A single larger block gets an entry of its own.
const ENTRY_BYTES: usize = COMMAND_BYTES_MAX / 4;

pub(crate) const ENTRY_COMMANDS_MAX: usize = 1_000;

/// The size assumed for a command besides its block. It exceeds the longest CID plus the length prefixes.
const COMMAND_OVERHEAD_BYTES: usize = 100;

const ENTRIES_MAX: usize = 8;

const RETRY_TIME: Duration = Duration::from_secs(30);

const RETRY_PAUSE: Duration = Duration::from_millis(100);
