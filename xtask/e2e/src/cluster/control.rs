//! The faults that a run injects to test its own checker.

use clap::ValueEnum;

/// A fault that the check must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Control {
    /// libeatmydata disables every sync of the nodes, and then the power of all nodes is cut (as root, on Linux):
    /// acknowledged blocks are lost, and exit code 0 says that reads from the nodes found them missing
    SwallowedSyncs,
    /// With --block-program: the stores' `flush` does nothing, and then all members crash
    SkippedFlush,
    /// An acknowledged pin is removed
    LostPin,
    /// Unpinning the CIDv1 of a root also unpins its CIDv0
    WideUnpin,
    /// After concurrent updates, a reference returns to its first target
    RevertedReference,
    /// An MFS file is removed
    LostFile,
    /// An unpinned block survives the last garbage collection
    KeptGarbage,
    /// The restored backup lacks the last change
    StaleBackup,
    /// `restore --at` gets a time after the unpin that it should undo
    LatePoint,
    /// The members are killed instead of stopped, so the bucket lacks the last pin
    UncleanStop,
    /// In a shutdown under load, one member gets SIGKILL instead of SIGTERM
    FailedStop,
    /// In a shutdown under load, the members seem to exit with 0, but save no restore point
    UnsavedStop,
    /// A takeover doesn't wait for the original cluster to respond
    UnheardOriginal,
    /// The cluster's denylist is removed
    LostDenial,
    /// An owner is charged for a pin that no client asked for
    WrongUsage,
}

impl Control {
    /// The feature that the control needs, and words of the violation that it must cause.
    pub(crate) const fn in_model(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::SwallowedSyncs | Self::SkippedFlush => None,
            Self::LostPin => Some(("pins", "found {}, expected one of [{\"pin ")),
            Self::WideUnpin => Some(("pins", "an acknowledged pin is missing")),
            Self::RevertedReference => Some(("references", "the reference isn't linearizable")),
            Self::LostFile => Some(("mfs", "found {}, expected one of [{\"file /a/oldest")),
            Self::KeptGarbage => Some(("blocks", "garbage stays: 1 blocks")),
            Self::LostDenial => Some(("settings", "the gateway goes by another denylist")),
            Self::LatePoint => Some(("bucket", "restored-point: wrong facts")),
            Self::UncleanStop => Some(("bucket", "taken-over: wrong facts")),
            Self::FailedStop => Some(("bucket", "didn't exit with 0 after SIGTERM")),
            Self::UnsavedStop => Some(("bucket", "the bucket lacks the pin")),
            Self::UnheardOriginal => Some(("bucket", "took the folder of a living cluster")),
            Self::WrongUsage => Some(("tenants", "the usage differs from a recount: 0 pins of 0 bytes")),
            Self::StaleBackup => Some(("backups", "restored-backup: wrong facts")),
        }
    }
}
