//! The faults that a run plants to test its own judge.

use clap::ValueEnum;

/// A fault that the check must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Control {
    /// libeatmydata disables every sync of the nodes, and then the power of all nodes is cut (as root, on Linux):
    /// acknowledged blocks are lost, and exit code 0 says that reads from the nodes found them missing
    SwallowedSyncs,
    /// An acknowledged pin is removed
    LostPin,
    /// A file of the mutable folders is removed
    LostFile,
    /// A block without a pin is there after the last collection
    KeptGarbage,
    /// The restored backup lacks the last change
    StaleBackup,
    /// The cluster's denylist is removed
    LostDenial,
}

impl Control {
    /// The feature that the control needs, and words of the violation that it must cause.
    pub(crate) const fn in_model(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::SwallowedSyncs => None,
            Self::LostPin => Some(("pins", "found {}, expected one of [{\"pin ")),
            Self::LostFile => Some(("folders", "found {}, expected one of [{\"file /a/oldest")),
            Self::KeptGarbage => Some(("blocks", "garbage stays: 1 blocks")),
            Self::LostDenial => Some(("settings", "the gateway goes by another denylist")),
            Self::StaleBackup => Some(("backups", "restored-backup: wrong facts")),
        }
    }
}
