//! The table of drills and their negative controls.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Disaster {
    /// One member loses its disk
    Disk,
    /// Every feature is in use, and all three members lose their disks, one after another
    AllDisks,
    /// One host is lost, and its replacement has another address
    Host,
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
    /// Nothing is lost: a member is added and removed, and leadership is transferred
    Planned,
}

impl Disaster {
    /// The link to the procedure, as in the table of the page "Recover from a loss".
    pub(super) const fn procedure(self) -> &'static str {
        match self {
            Self::Disk | Self::AllDisks => "members.md#replace-a-lost-disk",
            Self::Host => "members.md#replace-a-lost-host",
            Self::Quorum => "#recover-a-lost-quorum",
            Self::Takeover | Self::StaleStart => "#take-over-the-bucket",
            Self::Backup | Self::Names => "backup.md#restore-a-cluster",
            Self::Snapshot => "#start-from-a-disk-snapshot",
            Self::Bucket => "#replace-a-lost-bucket",
            Self::Pin => "backup.md#undo-a-delete",
            Self::PinPoint => "#point-in-time-recovery",
            Self::Planned => "members.md#planned-changes",
        }
    }

    pub(super) const fn has_bucket(self) -> bool {
        !matches!(self, Self::AllDisks | Self::Backup | Self::Names | Self::Snapshot | Self::Pin | Self::Planned)
    }

    /// The hosts that are lost, and return after the procedure.
    pub(super) const fn lost(self) -> &'static [&'static str] {
        match self {
            Self::Host => &["db-3"],
            Self::Quorum | Self::Snapshot => &["db-2", "db-3"],
            Self::Takeover | Self::StaleStart | Self::Backup | Self::Names => &["db-1", "db-2", "db-3"],
            Self::Disk | Self::AllDisks | Self::Bucket | Self::Pin | Self::PinPoint | Self::Planned => &[],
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
    /// An IPNS key is deleted while the disks are replaced
    DeletedKey,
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
            Self::DeletedKey => (Disaster::AllDisks, "`key list` differs"),
        }
    }
}
