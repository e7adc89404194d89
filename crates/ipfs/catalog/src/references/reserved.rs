//! The reserved references, in which blockraft stores its own records.

/// Declares all kinds of reserved references in one table, so that none can be added without a restore policy.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal, $on_restore:ident;)*) => {
        /// The name prefix of each kind of reserved reference, and whether a restore keeps references of that kind.
        const KINDS: &[(&str, ReferenceRestorePolicy)] = &[$((ReservedReferenceKind::$kind.prefix(), ReferenceRestorePolicy::$on_restore),)*];

        /// A kind of reserved reference.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ReservedReferenceKind {
            $($(#[$doc])* $kind,)*
        }

        impl ReservedReferenceKind {
            /// The name prefix of the references of this kind. A prefix without a trailing slash is the full name of
            /// the kind's only reference.
            #[must_use]
            pub const fn prefix(self) -> &'static str {
                match self {
                    $(Self::$kind => concat!("blockraft/", $name),)*
                }
            }
        }
    };
}

kinds! {
    /// The state of audits, which compare the members' catalogs: their rounds, results and alarm.
    Audit = "audit/", Dropped;
    /// A revoked key. A restored cluster has a new certificate authority, which never signed that key.
    RevokedKey = "lost-key/", Dropped;
    /// An HTTP token.
    Token = "token/", KeptWithTokens;
    /// Marks a cluster that has had an HTTP token, and so requires one on loopback even after the last token is
    /// revoked.
    TokensRequired = "tokens-required", Kept;
    /// The bytes that a token has uploaded.
    TokenUsage = "usage/", KeptWithTokens;
    /// The time of the last backup.
    LastBackup = "backup", Kept;
    /// Exists if the last backup omitted IPNS keys or peer keys.
    BackupLacksKeys = "backup-lacks-keys", Kept;
    /// An id that distinguishes this cluster's backups from those of an earlier cluster with the same cluster id.
    Formation = "formation", Kept;
    /// The root of MFS.
    MfsRoot = "files", Kept;
    /// The queue of members that are waiting to change MFS.
    MfsQueue = "files-queue", Kept;
    /// The times at which a user's reference changed.
    ReferenceTimes = "ref-time/", Kept;
    /// The target of an IPNS name.
    IpnsName = "name/", Kept;
    /// The `SettingHeadRecord` of a cluster setting, which lists the parts of its value.
    Setting = "config/", Kept;
    /// A part of a cluster setting's value.
    SettingPart = "config-part/", Kept;
    /// The digests of a member's local settings.
    MemberSettings = "config-member/", Kept;
    /// Marks a member that has sites to serve, but no gateway.
    NoGateway = "no-gateway/", Kept;
    /// The public address of a member's gateway.
    Gateway = "gateway/", Kept;
    /// Marks a member that fetches from the IPFS network.
    Fetcher = "fetcher/", Kept;
    /// The job record of a pin whose content is being fetched from the IPFS network.
    FetchJob = "fetch/", Kept;
    /// A detail of a fetch job: its origins, the sources that it asked, or the reason why it failed.
    FetchNote = "fetch-note/", Kept;
    /// The member that is currently allowed to rebuild its catalog.
    Rebuild = "rebuild", Kept;
    /// Marks that another cluster has replaced this one in its bucket.
    Replaced = "replaced", Dropped;
    /// The records of issued client keys. Dropped on restore, because a restored cluster has a new certificate
    /// authority.
    Client = "client/", Dropped;
    /// The members' names. Dropped on restore, because a restored cluster assigns new member ids.
    MemberName = "member/", Dropped;
    /// The names and tombstones of IPNS keys. Dropped on restore, after which the members record the key files that
    /// they have.
    IpnsKey = "key/", Dropped;
    /// Marks a member of release 0.7.0 that needs no token on loopback, although owners have tokens.
    OpenLoopback = "open-loopback/", Kept;
    /// The clusters that this one was restored from.
    Ancestor = "ancestor/", Kept;
}

/// What a restore or a takeover does with a kind of reserved reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReferenceRestorePolicy {
    /// The new cluster keeps the reference.
    Kept,
    /// The new cluster keeps the reference only if the operator chooses to restore HTTP tokens.
    KeptWithTokens,
    /// The reference is dropped, because it is valid only in the old cluster.
    Dropped,
}

impl ReservedReferenceKind {
    /// The prefix of all reserved names.
    pub const NAMESPACE: &str = "blockraft/";

    /// Whether a reference name is in the reserved namespace, even if only a later release defines its kind.
    #[must_use]
    pub fn covers(name: &str) -> bool {
        name.starts_with(Self::NAMESPACE)
    }
}

impl ReferenceRestorePolicy {
    /// The name prefixes of the reserved reference kinds that have this restore policy.
    pub fn prefixes(self) -> impl Iterator<Item = &'static str> {
        KINDS.iter().filter(move |(_, on_restore)| *on_restore == self).map(|(prefix, _)| *prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::{ReferenceRestorePolicy, ReservedReferenceKind};

    #[test]
    fn dropping_one_kind_removes_no_other() {
        let all = || {
            [ReferenceRestorePolicy::Kept, ReferenceRestorePolicy::KeptWithTokens, ReferenceRestorePolicy::Dropped]
                .into_iter()
                .flat_map(ReferenceRestorePolicy::prefixes)
        };
        for dropped in ["blockraft/replaced", "blockraft/client/", "blockraft/member/", "blockraft/key/"] {
            assert!(ReferenceRestorePolicy::Dropped.prefixes().any(|prefix| prefix == dropped));
        }
        for kept in ["blockraft/open-loopback/", "blockraft/ancestor/"] {
            assert!(ReferenceRestorePolicy::Kept.prefixes().any(|prefix| prefix == kept));
        }
        for prefix in
            ReferenceRestorePolicy::Dropped.prefixes().chain(ReferenceRestorePolicy::KeptWithTokens.prefixes())
        {
            assert!(ReservedReferenceKind::covers(prefix));
            assert_eq!(all().filter(|other| other.starts_with(prefix)).count(), 1);
        }
    }
}
