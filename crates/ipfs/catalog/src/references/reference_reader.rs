//! Reading references.

use blockraft_blocks::store::LIST_LIMIT_MAX;

use crate::pins::label::Label;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::references::reference::Reference;
use crate::storage::consistent_view::{ReadRowError, record_in, scan};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode};
use blockraft_table::table::{Pair, Table};

/// One page of a listing of references.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReferencePage {
    /// The references, sorted bytewise by name.
    pub references: Vec<(Label, Reference)>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<Label>,
}

impl<T: Table> CatalogReader<T> {
    /// Reads the reference `name`; `None` if it doesn't exist.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn reference(&self, name: &Label) -> Result<ValueAtLogPosition<Option<Reference>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: record_in(view.as_ref(), &keys.reference(name.as_str()))? })
    }

    /// Lists the references whose names begin with `prefix`, from the first name after `after`.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn references(
        &self,
        prefix: &str,
        after: Option<&Label>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<ReferencePage>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let all = keys.reference(prefix);
        let first = after.map_or_else(Vec::new, |after| behind(keys.reference(after.as_str())));
        let pairs = scan(view.as_ref(), &first.max(all.clone()), &after_prefix(all), limit)?;
        let is_last = pairs.len() < limit;
        let reference = |(key, record): Pair| Ok((keys.reference_name(&key)?, decode(&record)?));
        let references = pairs.into_iter().map(reference).collect::<Result<Vec<_>, DecodeRecordError>>();
        let references = references.map_err(|source| ReadRowError::Pin { source })?;
        let next = references.last().map(|(name, _)| name.clone()).filter(|_| !is_last);
        Ok(ValueAtLogPosition { position, value: ReferencePage { references, next } })
    }
}
