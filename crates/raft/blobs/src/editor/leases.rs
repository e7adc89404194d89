//! Opens, renews and expires leases, and applies each call once.

use crate::command::{CallId, LeasePurpose, Outcome, Voter};
use crate::editor::BlobEditor;
use crate::error::BlobRefusal;
use crate::records::{ContentRecord, LastLeaseRecord, LeaseRecord, Record};

impl BlobEditor<'_, '_> {
    pub(crate) fn open_lease(&mut self, purpose: LeasePurpose) -> Result<u64, BlobRefusal> {
        let last = LastLeaseRecord::load(self.transaction, [])?.map_or(0, |last| last.0);
        let id = last.checked_add(1).ok_or(BlobRefusal::Damaged)?;
        let content = match purpose {
            LeasePurpose::Calls => None,
            LeasePurpose::Upload => {
                self.save(id.to_be_bytes(), &ContentRecord { references: 1, ..ContentRecord::default() });
                Some(id)
            }
            LeasePurpose::Download(content) => {
                self.retain_content(content)?;
                Some(content)
            }
        };
        self.save([], &LastLeaseRecord(id));
        self.save(id.to_be_bytes(), &LeaseRecord { content, ..LeaseRecord::default() });
        Ok(id)
    }

    /// Runs `change` unless the lease has seen this call or a later one.
    pub(crate) fn once(
        &mut self,
        call: CallId,
        change: impl FnOnce(&mut Self) -> Result<Outcome, BlobRefusal>,
    ) -> Result<Outcome, BlobRefusal> {
        let Some(mut lease) = self.lease(call.lease).filter(|lease| lease.sequence <= call.sequence) else {
            return Ok(Outcome::Forgotten);
        };
        if lease.sequence < call.sequence {
            lease.sequence = call.sequence;
            lease.outcome = change(self).unwrap_or_else(Outcome::Refused);
            self.save_renewed(call.lease, &mut lease);
        }
        Ok(lease.outcome)
    }

    pub(crate) fn renew_lease(&mut self, id: u64) {
        if let Some(mut lease) = self.lease(id) {
            self.save_renewed(id, &mut lease);
        }
    }

    pub(crate) fn close_lease(&mut self, id: u64) {
        let Some(lease) = self.lease(id) else { return };
        self.remove::<LeaseRecord>(id.to_be_bytes());
        lease.content.into_iter().for_each(|content| self.release_content(content));
    }

    /// Closes the lease once a majority of the voters has suspected it since its last renewal.
    pub(crate) fn suspect_lease(&mut self, id: u64, renewals: u64, voter: Voter) {
        let Some(mut lease) = self.lease(id).filter(|lease| lease.renewals == renewals) else { return };
        lease.suspects = voter.bit() | if lease.voters == voter.fingerprint { lease.suspects } else { 0 };
        lease.voters = voter.fingerprint;
        if lease.suspects.count_ones() > u32::from(voter.count / 2) {
            self.close_lease(id);
        } else {
            self.save(id.to_be_bytes(), &lease);
        }
    }

    fn lease(&self, id: u64) -> Option<LeaseRecord> {
        LeaseRecord::load(self.transaction, id.to_be_bytes()).ok()?
    }

    fn save_renewed(&mut self, id: u64, lease: &mut LeaseRecord) {
        lease.renewals = lease.renewals.wrapping_add(1);
        lease.suspects = 0;
        self.save(id.to_be_bytes(), lease);
    }
}
