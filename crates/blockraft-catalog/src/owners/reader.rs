//! Reading owners and their charges.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Pair, Table, View};
use blockraft_types::LogIndex;

use crate::owners::charges::{CHARGES, Charges};
use crate::owners::owner::Owner;
use crate::owners::record::{OWNERS, OwnerRecord};
use crate::pins::gradual_pin::{GradualPin, Holding};
use crate::pins::pin_reader::PinPage;
use crate::reader::{AsOf, CatalogReader};
use crate::storage::moment::{RowError, record_in, row_in, scan};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::DecodeRecordError;

type OwnerPage = PinPage<(Owner, OwnerRecord), Owner>;

impl<T: Table> CatalogReader<T> {
    /// The record of an owner.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn owner(&self, owner: &Owner) -> Result<AsOf<Option<OwnerRecord>>, RowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(AsOf { position, value: record_in(view.as_ref(), &OwnerRecord::key(keys, owner))? })
    }

    /// Lists the owners by name. `limit` is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn owners(&self, after: Option<&Owner>, limit: usize) -> Result<AsOf<OwnerPage>, RowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| OwnerRecord::key(keys, after));
        Ok(AsOf { position, value: page(view.as_ref(), &keys.ledger(OWNERS), after, limit, OwnerRecord::decode)? })
    }

    /// The absent blocks, among the next [`LIST_LIMIT_MAX`] charged ones, whose last charge is no later than `through`.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn refundable(
        &self,
        after: Option<Multihash>,
        through: LogIndex,
    ) -> Result<AsOf<PinPage<Multihash, Multihash>>, RowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| Charges::key(keys, &after));
        let charged = page(view.as_ref(), &keys.ledger(CHARGES), after, LIST_LIMIT_MAX, Charges::decode)?;
        let mut items = Vec::new();
        for (name, charges) in charged.items {
            if charges.announced <= through && row_in(view.as_ref(), keys, &name)?.is_none() {
                items.push(name);
            }
        }
        Ok(AsOf { position, value: PinPage { items, next: charged.next } })
    }

    /// Whether a pin [has stopped at its owner's quota](GradualPin::is_over_quota), and still can't go on.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn lacks_room(&self, pin: &GradualPin) -> Result<bool, RowError> {
        let (Some(owner), Some(name)) = (&pin.owner, &pin.stopped_at) else { return Ok(false) };
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let record: OwnerRecord = record_in(view.as_ref(), &OwnerRecord::key(keys, owner))?.unwrap_or_default();
        if pin.holding != Holding::Private {
            return Ok(record.exceeds_quota());
        }
        let length = row_in(view.as_ref(), keys, name)?.map_or(0, |row| row.length);
        let price = Charges::unpaid(record_in(view.as_ref(), &Charges::key(keys, name))?, owner, length);
        Ok(record.room().is_some_and(|room| room < price))
    }
}

fn page<K: Clone, R>(
    view: &dyn View,
    prefix: &[u8],
    after: Option<Vec<u8>>,
    limit: usize,
    decode: impl Fn(&[u8], &[u8]) -> Result<(K, R), DecodeRecordError>,
) -> Result<PinPage<(K, R), K>, RowError> {
    let limit = limit.clamp(1, LIST_LIMIT_MAX);
    let pairs = scan(view, &after.map_or_else(|| prefix.to_vec(), behind), &after_prefix(prefix.to_vec()), limit)?;
    let item = |(key, record): &Pair| decode(key.get(prefix.len()..).unwrap_or_default(), record);
    let items = pairs.iter().map(item).collect::<Result<Vec<_>, _>>().map_err(|source| RowError::Pin { source })?;
    Ok(PinPage { next: items.get(limit - 1).map(|(last, _)| last.clone()), items })
}
