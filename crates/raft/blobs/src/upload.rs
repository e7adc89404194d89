//! Stored bytes that have no name yet.

use std::collections::BTreeMap;

use crate::command::{NameChange, Outcome};
use crate::error::BlobError;
use crate::info::{BlobInfo, BlobVersion, UploadId};
use crate::leases::{Call, Lease};
use crate::options::{Condition, PutOptions};
use crate::records::{BlobHeader, Timestamp};

/// Replicated bytes that are waiting for a name.
///
/// They stay for as long as this value exists and its [lease](crate#leases) is renewed. Dropping it frees them, unless they have a
/// name by then.
#[derive(Debug)]
pub struct Upload {
    lease: Lease,
    version: BlobVersion,
    size: u64,
    /// The last commit for each name.
    commits: BTreeMap<String, Commit>,
}

#[derive(Debug)]
struct Commit {
    condition: Condition,
    header: BlobHeader,
    call: Call,
    outcome: Option<Outcome>,
}

impl Upload {
    pub(crate) const fn new(lease: Lease, version: BlobVersion, size: u64) -> Self {
        Self { lease, version, size, commits: BTreeMap::new() }
    }

    /// The id for your own command.
    #[must_use]
    pub const fn id(&self) -> UploadId {
        UploadId { content: self.lease.id, version: self.version }
    }

    /// The size in bytes.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The version that a blob with these bytes has.
    #[must_use]
    pub const fn version(&self) -> BlobVersion {
        self.version
    }

    /// Gives the bytes a name, as [`Blobs::put`](crate::Blobs::put) does. They may get several.
    ///
    /// It is safe to repeat, also after an unknown outcome or a dropped future: a call with the same arguments as the last one for its
    /// name takes effect at most once, and returns the first outcome. Repeat it before you commit to another name, or an unknown
    /// outcome may stay unknown.
    ///
    /// # Errors
    /// As [`Blobs::put`](crate::Blobs::put), and [`BlobError::Expired`].
    pub async fn commit(&mut self, name: &str, options: impl Into<PutOptions>) -> Result<BlobInfo, BlobError> {
        let PutOptions { condition, metadata } = options.into().checked(name)?;
        let is_repeated = |last: &Commit| {
            last.condition == condition
                && last.header.metadata == metadata
                && (last.outcome.is_some() || last.call.may_have_run)
        };
        let commit = self.commits.remove(name).filter(is_repeated).unwrap_or_else(|| {
            let header = BlobHeader { size: self.size, version: self.version, modified: Timestamp::now(), metadata };
            let change =
                NameChange::Commit { name: name.to_owned(), condition, header: header.clone(), content: self.lease.id };
            Commit { condition, header, call: self.lease.begin(change), outcome: None }
        });
        let commit = self.commits.entry(name.to_owned()).or_insert(commit);
        let outcome = match &commit.outcome {
            Some(outcome) => outcome,
            None => commit.outcome.insert(commit.call.send(&self.lease.blobs, &[]).await?),
        };
        outcome.check(name).map(|()| commit.header.clone().named(name))
    }
}
