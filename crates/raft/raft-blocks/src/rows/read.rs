//! A read of one row in two steps: the first needs the write buffers, and the second only the table. So no lock has to be
//! held while the disk is read.

use std::io;
use std::sync::Arc;

use blockraft_table::Table;

use crate::key::Key;
use crate::rows::map::RowRange;
use crate::rows::{BufferedRowTable, KeySet, TableFailure};

/// A read that has looked at the write buffers. Its result is a value that the row has had since then.
pub(crate) enum RowRead {
    Known(Option<Vec<u8>>),
    InTable(Arc<dyn Table>, Vec<u8>),
}

impl RowRead {
    pub(crate) fn value(self, failure: &TableFailure) -> io::Result<Option<Vec<u8>>> {
        match self {
            Self::Known(value) => Ok(value),
            Self::InTable(table, row) => failure.record(table.get(&row)),
        }
    }

    pub(crate) fn exists(self, failure: &TableFailure) -> io::Result<bool> {
        self.value(failure).map(|value| value.is_some())
    }
}

impl BufferedRowTable {
    pub(crate) fn begin_contains(&self, set: KeySet, key: &Key) -> io::Result<RowRead> {
        let table = self.table()?;
        if self.count(set) == 0 {
            return Ok(RowRead::Known(None));
        }
        Ok(match (self.layers().rev().find_map(|layer| layer.sets.get(&set)?.get(key)), table) {
            (Some(is_present), _) => RowRead::Known(is_present.then(Vec::new)),
            (None, Some(table)) => RowRead::InTable(Arc::clone(table), set.row(key.as_bytes())),
            (None, None) => RowRead::Known(None),
        })
    }

    pub(crate) fn begin_get(&self, map: RowRange, key: &[u8]) -> io::Result<RowRead> {
        let table = self.table()?;
        let row = map.row(key);
        Ok(match (self.layers().rev().find_map(|layer| layer.records.get(&row)), table) {
            (Some(value), _) => RowRead::Known(value.clone()),
            (None, Some(table)) => RowRead::InTable(Arc::clone(table), row),
            (None, None) => RowRead::Known(None),
        })
    }
}
