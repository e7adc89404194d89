//! What a simulation has met.

/// What a [`Simulation`](crate::Simulation) has met, summed over its seeds. A count of zero calls for more seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Seeds that ran.
    pub seeds: u64,
    /// Commands with a reply.
    pub acknowledged_commands: u64,
    /// Commands that failed without an effect.
    pub refused_commands: u64,
    /// Commands whose callers didn't learn the outcome.
    pub unknown_outcomes: u64,
    /// Linearizable reads with a result.
    pub reads: u64,
    /// Snapshots that a running member took from another member.
    pub installed_snapshots: u64,
    /// Starts that restored a snapshot.
    pub starts_from_snapshots: u64,
    /// Starts that finished the installation of a snapshot after a crash.
    pub interrupted_installations: u64,
    /// Crashes between two steps of a member.
    pub crashes: u64,
    /// Crashes between two changes of a member's files.
    pub power_cuts: u64,
    /// Orderly stops before a restart.
    pub shutdowns: u64,
    /// Times that a member stood still.
    pub pauses: u64,
    /// Cuts in both directions.
    pub partitions: u64,
    /// Cuts in one direction.
    pub one_way_cuts: u64,
    /// Members that joined a running group.
    pub added_members: u64,
    /// Members that joined a group of one.
    pub growths_from_one: u64,
    /// Members that were removed.
    pub removed_members: u64,
    /// Members that led when they were chosen for removal.
    pub removed_leaders: u64,
    /// Members that restarted without their data, and were replaced.
    pub wiped_members: u64,
    /// A hash of the time, the ends and the length of every frame, which the same seeds repeat.
    pub(crate) trace: u64,
}
