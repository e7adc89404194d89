//! The guides to this crate.
//!
//! Paths such as `docs/reference/events.md` name files in the blockraft repository.

include!(concat!(env!("OUT_DIR"), "/manual.rs"));

/// How to simulate a database, and what a [`Simulation`](crate::Simulation) checks and misses.
///
/// [The guide](crate::manual::fault_tests#simulate-your-state-machine) shows a first test.
///
/// # Test a database
///
/// A random lease token is never valid, so the code behind the token check would never run. This outline of a job queue's test takes
/// tokens from the state, and lets the simulation reopen the database. `job-queue` has a complete test.
///
/// ```rust,ignore
/// Simulation::with_database(
///     || tempfile::tempdir().unwrap(),
///     |directory| Queue::open(directory.path()).unwrap(),
///     |rng, queue| match (rng.random_range(0..3), queue.oldest_lease()) {
///         (0, Some(lease)) => Command::Finish(lease.token),
///         (1, _) => Command::Lease,
///         _ => Command::Add(rng.random()),
///     },
///     |queue| queue.all_rows(),
/// )
/// .seeds(0..20)
/// .check()?;
/// ```
///
/// - Each copy of the application gets its own storage. To restart a copy, the simulation drops it, sometimes with an open
///   transaction, and calls `open` on the same storage. Use your program's real startup code there.
/// - The generator sees the group's newest state. Other commands may be applied first, so some tokens will be stale. Generate
///   invalid values too.
/// - The generator and the fingerprint are never called during a transaction.
/// - Each seed opens many databases, and takes a fingerprint after every batch. Keep the state small, and prefer an in-memory
///   backend or a RAM disk.
/// - If you use `Deduplicated`, return the wrapper from `open` and reuse some request ids. That tests your
///   `RequestTable`.
///
/// # What it checks
///
/// Each seed generates a group of one to five members, with clients.
///
/// - **Faults.** Members crash, pause, and lose power, even during a snapshot. Snapshots fail as on a full disk. The network is
///   partitioned, and messages are dropped, duplicated or delayed. One member's `apply`, reads, snapshots or restores are slow or
///   hang, in virtual time, or return an error.
/// - **Operations.** Voters and learners are added, promoted, demoted, removed, wiped and replaced. `transfer_leadership`, `snapshot`
///   and `compare_replicas` are called at random members.
/// - **Clients.** They call `read`, `append_entry` and `append_entries`. After an unknown outcome, some repeat the command at another
///   member under the same request id. The simulation deduplicates these requests itself.
///
/// Each member passes its real batches to your `apply_batch`. A second copy gets the
/// same commands and log indexes in batches of one. `Report::multi_command_batches` counts the batches with several commands.
///
/// Afterwards, the seed's commands are replayed on further copies, with larger transactions, delayed snapshots and restarts. Every
/// copy must match a reference copy that only applies commands and commits after each one.
///
/// | check | likely cause of a failure |
/// |---|---|
/// | all replies match, and the state matches after each batch | hash map iteration order, a clock, randomness or shared data in `apply` |
/// | large batches and batches of one give the same result | `apply_batch` does something once per batch, or hides a command's effect from the next command |
/// | `apply_batch` succeeds, takes every command and returns one reply for each | an early return, or an error for a wrong command |
/// | the state matches after each restore | a field that `snapshot` omits, or old state that `restore` keeps |
/// | the state matches after restoring a local snapshot | a field that `local_snapshot` omits, or a format that `restore` can't read |
/// | a snapshot that is written after further commands contains none of them | `snapshot` reads the live state instead of a clone or a read transaction |
/// | several commands in one commit give the same result | `apply` doesn't see its own uncommitted writes |
/// | `commit` stores the position, also without a command, and `sync` succeeds | `commit` assumes an open transaction |
/// | a reopened database matches (`with_database`) | a cached value isn't stored, or isn't loaded at the start |
/// | uncommitted commands leave no trace (`with_database`) | `apply` writes outside the transaction |
/// | a restore can be repeated, and survives a restart (`with_database`) | `restore` updates only a cache |
/// | commands can be decoded, and the application doesn't panic | your types, or an unchecked command |
/// | no `command_version` exceeds `app_version` | a new command without a new version |
/// | commands take effect at most once and in one order, `append_entries` is atomic, reads are linearizable, all members serve after the faults, one member's application doesn't stop the others, and logs keep their limit | a bug in blockraft: report it with the failure message |
///
/// # What it misses
///
/// - **Dates and the environment.** All members run on the same machine at the same time.
/// - **Power cuts in your database.** A restart never interrupts `commit`. A `sync` that does nothing is found only if your `open`
///   discards unsynced writes.
/// - **Restarts from a local snapshot.** Once per seed, a running copy restores its own `local_snapshot`. Restarted members get a
///   full snapshot, so data that `local_snapshot` fails to sync goes unnoticed. The `repairer` doesn't run.
/// - **Upgrades.** All members run the same program.
/// - **Snapshot bytes that differ between equal states.** The simulation accepts them, but `compare_replicas` reports them in production,
///   unless you override `App::fingerprint`.
///
/// A seed reproduces the same commands and faults as long as the crate versions are the same. It doesn't control `HashMap`
/// iteration order, so a failure caused by that may appear at a different command, or only in some runs. Keep your generator
/// independent of that order too.
///
/// If your snapshot holds a lock that blocks `apply`, a second thread writes it after a real-time timeout. That adds a few seconds
/// to the test.
pub mod simulation {}
