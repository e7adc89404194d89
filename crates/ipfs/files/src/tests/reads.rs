use futures::{StreamExt, TryStreamExt};

use crate::cat::cat;
use crate::dag::directory::{DirectoryBuilder, symlink};
use crate::dag::path::ContentPath;
use crate::fetch::FetchError;
use crate::list::{ListError, list};
use crate::resolve::{Content, OpenRootError, ResolvePathError, open, resolve};
use crate::tests::store::{Counted, SMALL, run};

#[test]
fn a_stream_that_has_ended_may_be_polled_again() {
    run(async {
        let store = Counted::new();
        let empty = DirectoryBuilder::new(SMALL).finish().unwrap();
        store.put(&empty.blocks[0].block).await;
        let mut entries = list(&store, empty.cid);
        assert!(entries.next().await.is_none());
        assert!(entries.next().await.is_none());
        let file = store.add(b"", SMALL).await;
        let mut bytes = cat(&store, file.cid, 0..u64::MAX);
        while bytes.next().await.is_some() {}
        assert!(bytes.next().await.is_none());
    });
}

#[test]
fn directories_are_listed_and_paths_are_followed_plain_and_sharded() {
    run(async {
        let store = Counted::new();
        for files in [3, 2_000] {
            let profile = crate::dag::profile::UnixFsProfile { directory_bytes_max: 10_000, ..SMALL };
            let mut directory = DirectoryBuilder::new(profile);
            for number in 0..files {
                let file = store.add(format!("{number}").as_bytes(), SMALL).await;
                directory.add(file.into_entry(format!("file {number}"))).unwrap();
            }
            let link = symlink(&profile, "../elsewhere");
            store.put(&link.blocks[0].block).await;
            directory.add(link.into_entry("link")).unwrap();
            let built = directory.finish().unwrap();
            assert_eq!(built.blocks.len() == 1, files == 3);
            for named in &built.blocks {
                store.put(&named.block).await;
            }
            let entries: Vec<_> = list(&store, built.cid.clone()).try_collect().await.unwrap();
            assert_eq!(entries.len(), files + 1);
            assert_eq!(open(&store, &built.cid).await.unwrap(), Content::Directory);

            let path = |name: &str| format!("/ipfs/{}/{name}", built.cid).parse::<ContentPath>().unwrap();
            let file = resolve(&store, path("file 2")).await.unwrap();
            assert_eq!(open(&store, &file).await.unwrap(), Content::File { bytes: 1 });
            let link = resolve(&store, path("link")).await.unwrap();
            assert_eq!(open(&store, &link).await.unwrap(), Content::Symlink { target: "../elsewhere".into() });
            let absent = resolve(&store, path("file x")).await;
            assert!(matches!(absent, Err(ResolvePathError::Path(_))), "{absent:?}");

            store.remove(built.cid.multihash().unwrap()).await;
            let listed: Result<Vec<_>, _> = list(&store, built.cid.clone()).try_collect().await;
            assert!(matches!(listed, Err(ListError::Fetch(FetchError::Absent(_)))), "{listed:?}");
            let opened = open(&store, &built.cid).await;
            assert!(matches!(opened, Err(OpenRootError::Fetch(FetchError::Absent(_)))), "{opened:?}");
        }
    });
}
