//! Counts the events and faults that a simulation has covered.

/// The events and faults that a [`Simulation`](crate::Simulation) has covered, summed over its seeds. If a count is
/// zero, run more seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Seeds that ran.
    pub seeds: u64,
    /// Commands whose callers received a reply.
    pub acknowledged_commands: u64,
    /// Commands that failed without an effect.
    pub refused_commands: u64,
    /// Commands whose callers didn't learn the outcome.
    pub unknown_outcomes: u64,
    /// Linearizable reads with a result.
    pub reads: u64,
    /// Snapshots that a running member received from another member and installed.
    pub installed_snapshots: u64,
    /// Starts that restored a snapshot.
    pub starts_from_snapshots: u64,
    /// Starts that finished the installation of a snapshot after a crash.
    pub interrupted_installations: u64,
    /// Crashes of a member at an await point.
    pub crashes: u64,
    /// Simulated power cuts, which crash a member between two changes to its files.
    pub power_cuts: u64,
    /// Clean shutdowns that were followed by a restart.
    pub shutdowns: u64,
    /// Times that a member was paused.
    pub pauses: u64,
    /// Network partitions that cut links in both directions.
    pub partitions: u64,
    /// Network partitions that cut links in only one direction.
    pub one_way_cuts: u64,
    /// Members that joined a running group.
    pub added_members: u64,
    /// Members that joined a group of one.
    pub growths_from_one: u64,
    /// Members that were removed.
    pub removed_members: u64,
    /// Members that were the leader when they were chosen for removal.
    pub removed_leaders: u64,
    /// Members that restarted without their data, and were replaced.
    pub wiped_members: u64,
    /// Members that joined as learners.
    pub added_learners: u64,
    /// Learners that became voters.
    pub promoted_learners: u64,
    /// Voters that became learners.
    pub demoted_members: u64,
    /// Calls of `set_voters` that promoted or demoted several members.
    pub multi_voter_changes: u64,
    /// Successful calls of `transfer_leadership` for a member that wasn't the leader.
    pub leadership_transfers: u64,
    /// Seeds with unequal leader priorities in which a member with the highest one was the leader after the faults.
    pub preferred_leaders: u64,
    /// Commands with a request id that were sent to another member after an unknown outcome.
    pub repeated_requests: u64,
    /// Repeated requests that had taken effect already, and got their first reply.
    pub deduplicated_requests: u64,
    /// Successful calls of `append_entries`.
    pub multi_command_calls: u64,
    /// Calls of `App::apply_batch` with several commands.
    pub multi_command_batches: u64,
    /// Successful calls of `RaftNode::snapshot`.
    pub requested_snapshots: u64,
    /// Snapshots that the simulation made fail.
    pub failed_snapshots: u64,
    /// Calls of `compare_replicas` that covered all members of a group of two or more.
    pub replica_comparisons: u64,
    /// Snapshots that were taken, but written only after further commands had been applied.
    pub delayed_snapshots: u64,
    /// Database transactions that committed several commands. Zero without a database.
    pub shared_transactions: u64,
    /// Times that a database was opened again. Zero without [`with_database`](crate::Simulation::with_database).
    pub reopened_databases: u64,
    /// Reopened databases that had uncommitted commands.
    pub interrupted_transactions: u64,
    /// Times that one member's application was made slow, or hang, or fail its snapshots.
    pub strained_members: u64,
    /// Leaders whose application was slow, hung or failed its snapshots while enough was written to fill the log
    /// several times.
    pub strained_leaders: u64,
    /// Members that stopped because the simulation made `apply_batch` or `restore` fail.
    pub failed_applications: u64,
    /// Log entries of running members that were made unreadable.
    pub damaged_entries: u64,
    /// A hash of the time, sender, receiver and length of every frame. The same seeds give the same hash.
    pub(crate) trace: u64,
}
