//! Reads clock reports, pin expiries and the retention records of references.

use core::ops::RangeInclusive;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Pair, Table};

use crate::lifetimes::clocks::ClockReports;
use crate::lifetimes::retention::ReferenceRetention;
use crate::pins::label::Label;
use crate::pins::pin_id::PinId;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::references::reference::Reference;
use crate::references::settings_records::{PIN_EXPIRY_PAUSED, SETTINGS, SettingHeadRecord};
use crate::storage::consistent_view::{ReadRowError, record_in, scan};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode};

impl<T: Table> CatalogReader<T> {
    /// The voters' latest clock reports; `None` if there are none or they were discarded.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn clocks(&self) -> Result<Option<ClockReports>, ReadRowError> {
        let view = self.view();
        record_in(view.as_ref(), &self.moment(view.as_ref())?.1.clocks())
    }

    /// Lists up to `limit` pins that expire within `times`, earliest first, with their expiry times. `limit` is clamped
    /// to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn expiring(&self, times: RangeInclusive<u64>, limit: usize) -> Result<Vec<(u64, PinId)>, ReadRowError> {
        if times.is_empty() {
            return Ok(Vec::new());
        }
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let first = keys.expiries_at(*times.start());
        let end = after_prefix(keys.expiries_at(*times.end()));
        let pairs = scan(view.as_ref(), &first, &end, limit.clamp(1, LIST_LIMIT_MAX))?;
        pairs.iter().map(|(_, record)| decode(record).map_err(|source| ReadRowError::Pin { source })).collect()
    }

    /// Whether the cluster setting `pin_expiry_paused` is on. A damaged value counts as on.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn is_expiry_paused(&self) -> Result<ValueAtLogPosition<bool>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let target = |name: String| {
            let found: Option<Reference> = record_in(view.as_ref(), &keys.reference(&name))?;
            Ok::<_, ReadRowError>(found.map(|reference| reference.target))
        };
        let value =
            match target(format!("{SETTINGS}{PIN_EXPIRY_PAUSED}"))?.map(|head| head.record::<SettingHeadRecord>()) {
                None | Some(Ok(SettingHeadRecord { value: None, .. })) => false,
                Some(Ok(SettingHeadRecord { value: Some(runs), .. })) => {
                    // A setting's text is stored as chunks, each split into parts. Read only the first part of each
                    // chunk, because a valid value of this setting fits in one part.
                    let texts = runs.iter().map(|run| Ok(run.join(target(run.part_name(PIN_EXPIRY_PAUSED, 0))?)));
                    texts.collect::<Result<Option<String>, ReadRowError>>()?.as_deref() != Some("false")
                }
                Some(Err(_)) => true,
            };
        Ok(ValueAtLogPosition { position, value })
    }

    /// A reference's retention record; `None` if it retains no versions.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn retention(&self, name: &Label) -> Result<ValueAtLogPosition<Option<ReferenceRetention>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: record_in(view.as_ref(), &keys.retention(name.as_str()))? })
    }

    /// Lists a page of the references that retain versions, starting after the name `after`. An empty page ends the
    /// listing.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn retentions(&self, after: Option<&Label>) -> Result<Vec<(Label, ReferenceRetention)>, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let all = keys.retention("");
        let first = after.map_or_else(|| all.clone(), |after| behind(keys.retention(after.as_str())));
        let named = |(key, record): Pair| {
            let name = key.get(all.len()..).and_then(|name| Label::new(str::from_utf8(name).ok()?).ok());
            Ok((name.ok_or(DecodeRecordError::Pin)?, decode(&record)?))
        };
        let pairs = scan(view.as_ref(), &first, &after_prefix(all.clone()), LIST_LIMIT_MAX)?;
        pairs.into_iter().map(named).collect::<Result<_, _>>().map_err(|source| ReadRowError::Pin { source })
    }
}
