//! Limits on the draws of a run: none by default, more and more while a failure is shrunk.

use core::fmt;

use crate::fault::Faults;

/// Limits that a run keeps, regardless of its seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Limits {
    /// The most members that the group is born with.
    pub nodes: Option<usize>,
    /// The most clients, besides the client of gradual pins.
    pub clients: Option<usize>,
    /// How long faults last, in microseconds.
    pub fault_duration: Option<u64>,
    /// Excluded kinds of faults.
    pub without: Faults,
    /// Whether every run has a bucket, and not only about one in four.
    pub bucket: bool,
    /// Whether every run has a keeper of pins, and not only one in seven.
    pub keeper: bool,
    /// Whether every run has a keeper, and also owners, expiry, a kept reference and a setting of the cluster.
    /// Otherwise a third of the runs that draw a keeper have them, and none with [`keeper`](Self::keeper).
    pub owners: bool,
    /// Whether runs have a bucket or a keeper only if another field asks for them.
    pub plain: bool,
}

impl fmt::Display for Limits {
    /// As command line arguments, with a space before every argument.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, clients, fault_duration, without, bucket, keeper, owners, plain } = self;
        if let Some(nodes) = nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if let Some(clients) = clients {
            write!(f, " --clients {clients}")?;
        }
        if let Some(fault_duration) = fault_duration {
            write!(f, " --trouble-ms {}", fault_duration / 1_000)?;
        }
        if *bucket {
            write!(f, " --bucket")?;
        }
        if *keeper {
            write!(f, " --keeper")?;
        }
        if *owners {
            write!(f, " --owners")?;
        }
        if *plain {
            write!(f, " --plain")?;
        }
        without.iter().try_for_each(|fault| write!(f, " --without {fault}"))
    }
}
