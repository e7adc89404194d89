//! `serve` continues after damage to the catalog, and gives advice for other damage.

use std::fs;

use crate::harness::run_in;
use crate::trio::Trio;

#[test]
fn serve_rebuilds_a_catalog_in_the_same_process_and_names_the_fix_for_lost_blocks() {
    let mut trio = Trio::start();
    let bytes: Vec<u8> = (0..600_u32).flat_map(u32::to_le_bytes).collect();
    let put = run_in(trio.dir(), &["put", "--chunk", "4", "--jobs", "64"], &bytes);
    assert_eq!(put.code, 0, "{}", put.stderr);
    trio.done(&["status", "--wait", "60"]);
    trio.stop(3);
    let dir = trio.dir().join("blockraft-data/node-3");
    let files = fs::read_dir(dir.join("catalog")).unwrap().map(|entry| entry.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|end| end == "sst"));
    let largest = tables.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    let mut bytes = fs::read(&largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(largest, bytes).unwrap();
    trio.serve(3);
    trio.wait_until("rebuilt", |trio| trio.traces(3).contains("catalog_rebuilt"));
    trio.stop(3);

    fs::remove_dir_all(dir.join("blocks")).unwrap();
    trio.serve(3);
    let (code, said) = trio.end(3);
    assert!(code == Some(1) && said.contains("create the empty directory `blocks/index`"), "{said}");
    fs::create_dir_all(dir.join("blocks/index")).unwrap();
    trio.serve(3);
    trio.done(&["status", "--wait", "60"]);
}
