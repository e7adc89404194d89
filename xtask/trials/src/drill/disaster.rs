//! The table of drills and their negative controls.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Disaster {
    /// One member loses its disk
    Disk,
    /// Two of three members are lost
    Quorum,
    /// All members are lost, and the bucket is left
    Takeover,
    /// The same, but someone first starts the members from old disk snapshots
    StaleStart,
    /// All members are lost, and a backup is left
    Backup,
    /// All members are lost, and an encrypted backup in S3 has their IPNS keys
    Names,
    /// All members are lost, and an old disk snapshot is left
    Snapshot,
    /// The bucket is lost, and an old mirror is left
    Bucket,
    /// An owner removes a pin by mistake, and a backup has it
    Pin,
    /// An owner removes a pin by mistake, and a restore point has it
    PinPoint,
}

impl Disaster {
    /// The link to the procedure, as in the table of the page "Disaster recovery".
    pub(super) const fn procedure(self) -> &'static str {
        match self {
            Self::Disk => "members.md#replace-a-member",
            Self::Quorum => "recovery.md#recover-from-permanent-quorum-loss",
            Self::Takeover | Self::StaleStart => "takeover.md#restore-without-copying",
            Self::Backup => "backup.md#restore-a-cluster",
            Self::Names => "#restore-an-encrypted-backup",
            Self::Snapshot => "#start-from-a-disk-snapshot",
            Self::Bucket => "#replace-a-lost-bucket",
            Self::Pin => "backup.md#undo-a-delete",
            Self::PinPoint => "restore-points.md#point-in-time-recovery",
        }
    }

    pub(super) const fn has_bucket(self) -> bool {
        !matches!(self, Self::Backup | Self::Names | Self::Snapshot | Self::Pin)
    }

    /// The places of the members that are lost, and return after the procedure.
    pub(super) const fn lost(self) -> &'static [usize] {
        match self {
            Self::Disk => &[2],
            Self::Quorum | Self::Snapshot => &[1, 2],
            Self::Takeover | Self::StaleStart | Self::Backup | Self::Names => &[0, 1, 2],
            Self::Bucket | Self::Pin | Self::PinPoint => &[],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Control {
    /// Expiry is resumed without extending the overdue pins
    NoRenewal,
    /// The restore command is skipped
    NoRestore,
    /// The restore brings back a pin that another owner had withdrawn
    WrongOwner,
    /// The packs are deleted after a takeover
    LostPack,
    /// The restore isn't asked for the keys
    NoKeys,
}

impl Control {
    /// The drill, and words of the error with which it must fail.
    pub(super) const fn expectation(self) -> (Disaster, &'static str) {
        match self {
            Self::NoRenewal => (Disaster::Backup, "alice has lost the pin `lease`"),
            Self::NoRestore => (Disaster::Pin, "alice has lost the pin `shared`"),
            Self::WrongOwner => (Disaster::Pin, "bob has the unwanted pin `shared`"),
            Self::LostPack => (Disaster::Takeover, "the bucket is damaged"),
            Self::NoKeys => (Disaster::Names, "Kubo doesn't resolve"),
        }
    }
}
