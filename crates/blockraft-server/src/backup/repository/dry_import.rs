//! Validates a catalog dump by running the restore's importer without storing anything, so that every backup command
//! accepts the same catalogs.

use blockraft_catalog::dump::{DumpImporter, DumpPage};
use blockraft_catalog::{Catalog, Table};
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, View, WriteBatch};
use blockraft_types::{ChainDigest, GroupId};

use crate::backup::repository::error::ErrorSource;

/// Checks the pages of one dump, in constant memory.
pub(crate) struct DumpPageValidator(DumpImporter<NullTable>);

impl DumpPageValidator {
    pub(crate) fn new() -> Self {
        let catalog = Catalog::open(NullTable, GroupId(0), CHAIN).expect("an empty table opens");
        Self(DumpImporter::new(catalog.importer()))
    }

    pub(crate) fn put(&mut self, page: &DumpPage) -> Result<(), ErrorSource> {
        Ok(self.0.put(page)?)
    }

    pub(crate) fn finish(self) -> Result<(), ErrorSource> {
        self.0.seal(CHAIN, &[])?;
        Ok(())
    }
}

/// A table that discards all writes.
#[derive(Debug)]
struct NullTable;

impl Table for NullTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(Self)
    }

    fn write(&self, _: WriteBatch) -> Result<(), WriteError> {
        Ok(())
    }

    fn flush(&self) -> Result<(), FlushError> {
        Ok(())
    }
}

impl View for NullTable {
    fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        Ok(None)
    }

    fn scan(&self, _: KeyRange<'_>, _: usize) -> Result<Vec<Pair>, ReadError> {
        Ok(Vec::new())
    }
}

const CHAIN: ChainDigest = ChainDigest::from_bytes([0; 16]);
