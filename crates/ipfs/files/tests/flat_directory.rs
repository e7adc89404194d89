//! The memory per file for building a flat directory.
//!
//! A program of its own, since the memory of all threads is measured.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_files::dag::profile::UnixFsProfile;
use blockraft_files::{AddedFile, BlockSink, DiscardingBlockAccess, TreeBuilder, TreeOptions, write};
use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

#[tokio::test]
async fn a_flat_directory_takes_the_same_memory_per_file_at_any_size() {
    let cid = &Block::hash(HashCode::Sha2_256, "file").cid(Codec::RAW);
    let options = TreeOptions::new(UnixFsProfile { directory_bytes_max: 0, ..UnixFsProfile::default() })
        .list_directories_last(true);
    for files in [2_500, 20_000] {
        let before = MEMORY.current_usage();
        MEMORY.reset_peak_usage();
        let produce = |sink: BlockSink| async move {
            let mut tree = TreeBuilder::new(&sink, options);
            for number in 0..files {
                let file = AddedFile { cid: cid.clone(), file_size: 4, total_size: 4 };
                tree.insert_file(format!("d/f{number}").into(), file).await.unwrap();
            }
            tree.finish().await.unwrap().entries.len()
        };
        assert_eq!(write(&DiscardingBlockAccess, &|_| {}, produce).await.unwrap().0, files + 1);
        let per_file = (MEMORY.peak_usage() - before) / files;
        assert!(per_file < 850, "{per_file} bytes for each of {files} files");
    }
}
