//! The guides to this crate.
//!
//! Paths such as `docs/reference/events.md` name files in the blockraft repository.

include!(concat!(env!("OUT_DIR"), "/manual.rs"));

/// Details of [`Deduplicated`](crate::Deduplicated): late retries, stored replies, databases and existing groups.
///
/// [The guide](crate::manual::state_machine#deduplicate-client-retries) introduces request ids. They are part of the replicated
/// state, so they survive restarts, snapshots and backups.
///
/// # How long ids are remembered
///
/// The group remembers an id for a minute, or for six request timeouts if that is longer, and beyond that while it is among the last
/// 100,000. Members measure that time on their monotonic clocks, so a restart or a wrong date never shortens it. If their
/// request timeouts differ, the shortest counts.
///
/// An id with a short reply takes about 250 bytes of memory on each member. A group keeps up to 3 million ids, which is enough for
/// 50,000 requests per second. Beyond that, it refuses new ids with `Overloaded`.
///
/// The age of an id comes from the log entry of its `Request`. So an `App` that wraps `Deduplicated` must have the `Request` in its own
/// command, and pass it on. For requests that it builds within `apply`, and while a member runs release 0.7.0, only the last 100,000
/// ids are remembered.
///
/// # Detect retries that come too late
///
/// A forgotten id looks like a new one. If clients may retry after more than a minute, add a *mark*, which counts the ids that the
/// group has executed:
///
/// 1. Give clients a recent `request_mark()`, for example in a header of every response. `read_stale` on any member is enough.
/// 2. The client sends its latest mark with a new id, and **the same mark with every retry**.
/// 3. Build the request with `Request::since(mark, id, command)`.
///
/// An unknown id is then executed only if the group remembers every id since the mark. Like the sessions of the Raft thesis, this
/// never executes a request twice, but clients don't register and can send requests concurrently. A client that gets `Expired` on
/// its first attempt can safely try again with a new mark.
///
/// # Replies and errors
///
/// Replies are stored in postcard's encoding, so later releases may only append variants. A reply that refuses the command is
/// remembered like any other. Attempts are compared by a 64-bit hash of the encoded command. If the command contains the server's
/// time or a `HashMap`, use [`with_fingerprint`](crate::Request::with_fingerprint).
///
/// The reply is a `Result<A::Reply, RequestError>`. An attempt that gets an error changes nothing.
///
/// | error | meaning | suggested HTTP status |
/// |---|---|---|
/// | `InvalidId` | The id is empty or longer than 128 bytes. | 400 |
/// | `InvalidMark` | The group hasn't reached the mark, for example after a restore from an older backup. | 400 |
/// | `Conflict` | The id was used for a different command. | 422 |
/// | `Expired` | The mark is too old to tell whether an earlier attempt took effect. | 410 |
/// | `ReplyDropped` | An earlier attempt took effect, but its reply is gone. | 410 |
/// | `Overloaded` | The group has too many recent ids. Repeat the request later. | 503 |
///
/// A reply is dropped if it exceeds 1 MiB or postcard can't decode it. The oldest replies are dropped when all together exceed
/// 32 MiB, but their ids are kept. The limits aren't configurable, because members with different limits would diverge.
///
/// # With a database
///
/// An application with a `Database` stores the ids in a table of its own. Implement `RequestTable`, and return `Some(self)` from
/// `Database::request_table`. Otherwise the member refuses to start.
///
/// | method | in SQL |
/// |---|---|
/// | `load()` | `SELECT key, record FROM requests` |
/// | `store(key, Some(record))` | `INSERT OR REPLACE INTO requests VALUES (?, ?)` |
/// | `store(key, None)` | `DELETE FROM requests WHERE key = ?` |
///
/// `store` must write in the transaction that the next `commit` ends, and begin one if none is open. Each id is written once,
/// rarely rewritten, and deleted once. Lookups are served from memory. Leave the table out of your `snapshot` and
/// `restore`, since the wrapper handles it. A member whose table has missing or extra rows refuses to start.
///
/// # Add request ids to an existing group
///
/// The wrapper changes the encoding of commands, so you can't add or remove it in a rolling upgrade. A wrapped member that meets
/// an older log entry stops, and reports that it can't decode a `Request`.
///
/// The wrapper does read snapshots of the unwrapped application. Stop the clients, take a backup, and bootstrap
/// a new group from it with the new program. If you may need ids later, wrap your application from the start: a command without
/// an id grows by five bytes.
pub mod request_ids {}

/// Rare cases of bootstrap, restore and forced recovery.
///
/// [Operate a group](crate::manual::raft_groups) has the procedures.
///
/// # If a wiped member bootstraps again
///
/// A member that lists only itself waits five seconds on an empty directory for former peers to object. Without `bootstrap()` it
/// also logs `implicit_bootstrap`, and with `bootstrap_if(false)` or a labelled block store it refuses to start.
///
/// If all former peers are down during those five seconds, the member creates a second group, whose commands the real group never
/// gets. When a former peer returns, the member stops with `DataLost` and writes the file `rolled-back`, which prevents all later
/// starts. Replace it, and stop and wipe any members that you added to the second group.
///
/// The second group rejects the real members in the same way, so only a member that bootstrapped alone ever gives way. If its group
/// has grown, it stops only when two peers object and it still lists only itself. Other members log a warning and continue.
///
/// A member of an unrelated group that has your secret and dials the wrong address looks like a former peer. If it stopped your
/// member, correct its configuration and delete `rolled-back`; the data is untouched. A separate secret for each group prevents this.
///
/// # Backups
///
/// A backup is written to a temporary file in the same directory. A crash can leave that `*.raft-tmp` file, which you can delete.
/// On Unix, backups and snapshots fail before they fill the last 64 MiB of a file system (less for small files and disks), so that
/// the log can still be written.
///
/// # Restores
///
/// `start` fails with `Invalid` if the file is missing or damaged, or if the directory holds a group that wasn't restored there. After
/// a failed restore, the directory bootstraps no empty group: repeat the start with the option, or empty the directory. Once
/// a directory is restored, the option only logs `start_option_already_applied`, even if the file has changed. To restore another
/// backup, begin with an empty directory again.
///
/// The restored group keeps the backup's group version. An older program fails with
/// `Unsupported`, and restores nothing. A backup of release 0.4.0 has no version.
///
/// The term starts a trillion above the backup's, so it remains a valid fencing token even if the old group was recovered by force
/// after the backup. Restoring the same backup twice gives overlapping terms, so take a new backup after a restore.
///
/// # Forced recovery
///
/// The survivor's term rises by a billion.
///
/// `start` fails with `Invalid` and changes nothing if the ids include the survivor or omit a member. A member that fails with
/// `DataLost` can't be the survivor.
///
/// The recovered group refuses old members that return. An old member that the survivor refuses at its configured address is *fenced*:
/// it logs `fenced_as_removed`, `superseded_by()` names the survivor, and commands and linearizable reads fail with `Unavailable`.
/// It keeps its data, and stops with `Removed` if the survivor keeps refusing it and it can't reach a majority of the old voters for
/// 15 seconds. The fence is stored in the file `fenced`, so it outlasts restarts and the survivor's absence.
///
/// **A majority of the old members that has never reached the survivor still acknowledges writes that the recovered group
/// never gets.**
///
/// If the recovery was a mistake, stop the survivor, and restart each fenced member once with `lift_fence(survivor)`. Then replace
/// the survivor by a member with a new id, and wipe its storage: it fences these members no more, but would run as a second
/// group. If the recovered group is lost too, `force_recovery` on a fenced member also lifts its fence.
///
/// To rehearse a recovery, run a copy of a data directory at another address: it fences nobody.
///
/// # Inspect a survivor first
///
/// `read_stale` works without a quorum, and shows only committed commands. After a restart, it shows:
///
/// | the member | state |
/// |---|---|
/// | was stopped with `shutdown` | everything that it had applied |
/// | crashed, with a `Database` | the last commit that the database kept |
/// | crashed, without a `Database` | its last snapshot or its last shutdown, whichever is later |
///
/// The remaining commands are still in the log. They appear when the quorum returns, or after a forced recovery.
pub mod raft_recovery {}
