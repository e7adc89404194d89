//! The conformance suite, with power cuts and small segments.

use blockraft_log::{LogStore, suite};

use super::disk::Disk;

struct Rig {
    disk: Disk,
    segment_bytes: u64,
}

impl suite::Directory for Rig {
    fn open(&self) -> Box<dyn LogStore> {
        Box::new(self.disk.open_log(self.segment_bytes).unwrap())
    }

    fn cut_power(&self) -> suite::PowerCutOutcome {
        self.disk.cut_power();
        suite::PowerCutOutcome::Done
    }
}

#[test]
fn the_suite_passes_with_power_cuts() {
    suite::run(&|| Box::new(Rig { disk: Disk::new(1), segment_bytes: 4096 })).unwrap();
}

#[test]
fn random_operations_pass_with_one_frame_per_segment() {
    suite::run_random(&|| Box::new(Rig { disk: Disk::new(2), segment_bytes: 1 }), 10..20).unwrap();
}
