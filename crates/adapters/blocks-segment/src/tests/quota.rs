//! A quota, which the free space of the file system doesn't show.

use blockraft_blocks::Lookup;

use super::{block, open};
use crate::{CompactionThreshold, MemoryDisk, MemoryTable, Write, Written};

#[test]
fn an_exceeded_quota_refuses_puts_and_puts_compaction_off_until_it_is_raised() {
    for quota_bytes in (40_000..80_000).step_by(499) {
        let disk = MemoryDisk::new(1);
        let table = MemoryTable::new();
        let mut segments = open(&disk, &table).unwrap();
        segments.write(&(0..16).map(|n| Write::Put(block(n))).collect::<Vec<_>>()).unwrap();
        segments.write(&(0..6).map(|n| Write::Delete(*block(n).multihash())).collect::<Vec<_>>()).unwrap();
        disk.set_quota_bytes(quota_bytes);
        let is_refused = |n: &u64| matches!(segments.write(&[Write::Put(block(*n))]).unwrap()[0], Written::Full { .. });
        let refused = (16..100).find(is_refused).unwrap();
        while segments.has_compaction_due(CompactionThreshold::Thorough) {
            segments.compact(CompactionThreshold::Thorough).unwrap();
        }

        disk.set_quota_bytes(u64::MAX);
        assert_eq!(segments.write(&[Write::Put(block(refused))]).unwrap(), [Written::Created]);
        while segments.has_compaction_due(CompactionThreshold::Thorough) {
            segments.compact(CompactionThreshold::Thorough).unwrap();
        }
        assert_ne!(segments.status().segments_removed, 0);
        for n in 6..=refused {
            assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
        }
    }
}
