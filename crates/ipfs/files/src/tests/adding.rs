use std::pin::Pin;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use futures::TryStreamExt;
use proptest::prelude::*;
use tokio::io::{AsyncRead, ReadBuf};

use crate::add::{AddError, add, add_file};
use crate::cat::cat;
use crate::dag::profile::UnixFsProfile;
use crate::tests::store::{Counted, SMALL, run};
use crate::writing::{BlockSink, WriteProgress, write};

proptest! {
    #[test]
    fn any_range_of_any_file_is_read_as_written(
        bytes in prop::collection::vec(any::<u8>(), 0..600),
        start in 0..700_u64,
        length in 0..700_u64,
    ) {
        run(async {
            let store = Counted::new();
            let file = store.add(&bytes, SMALL).await;
            prop_assert_eq!(file.file_size, bytes.len() as u64);
            let read: Vec<_> = cat(&store, file.cid, start..start + length).try_collect().await.unwrap();
            let end = bytes.len().min((start + length) as usize);
            prop_assert_eq!(read.concat(), bytes.get(start as usize..end).unwrap_or_default());
            Ok(())
        })?;
    }
}

#[test]
fn a_long_file_is_put_in_requests_of_a_mebibyte_and_progress_is_told() {
    run(async {
        let store = Counted::new();
        let bytes: Vec<u8> = (0..20_u32 << 20).map(|n| (n >> 8) as u8 ^ (n >> 16) as u8).collect();
        let heard = Mutex::new(Vec::new());
        let watch = |progress: WriteProgress| heard.lock().unwrap().push(progress);
        let file = add(&store, &bytes[..], UnixFsProfile::default(), &watch).await.unwrap();
        let heard = heard.into_inner().unwrap();
        assert!(heard.is_sorted_by_key(|progress| progress.bytes));
        // 80 leaves and the root.
        assert_eq!(heard.last().map(|progress| (progress.blocks, progress.bytes)), Some((81, file.total_size)));
        assert!(store.puts.load(Ordering::Relaxed) < 45, "{:?}", store.puts);
        let read: Vec<_> = cat(&store, file.cid, 0..u64::MAX).try_collect().await.unwrap();
        assert!(read.concat() == bytes);
        assert!(store.gets.load(Ordering::Relaxed) < 10, "{:?}", store.gets);
    });
}

#[test]
fn small_files_share_requests() {
    run(async {
        let store = Counted::new();
        let produce = |sink: BlockSink| async move {
            for number in 0..10_000_u32 {
                add_file(&sink, &number.to_le_bytes()[..], UnixFsProfile::default()).await.unwrap();
            }
        };
        let ((), written) = write(&store, &|_| {}, produce).await.unwrap();
        assert_eq!((written.created, written.present, written.bytes), (10_000, 0, 40_000));
        assert!(store.puts.load(Ordering::Relaxed) < 200, "{:?}", store.puts);
    });
}

/// Gives one of its texts for each read, as a terminal does. An empty text ends the input.
struct Terminal(std::vec::IntoIter<&'static str>);

impl AsyncRead for Terminal {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        buffer.put_slice(self.0.next().unwrap_or_default().as_bytes());
        Poll::Ready(Ok(()))
    }
}

#[test]
fn a_file_is_not_read_after_its_end() {
    run(async {
        let mut input = Terminal(vec!["one", "two", "", "later"].into_iter());
        let file = add(&Counted::new(), &mut input, UnixFsProfile::default(), &|_| {}).await.unwrap();
        assert_eq!((file.file_size, input.0.next()), (6, Some("later")));
    });
}

#[test]
fn a_refused_put_ends_the_add_at_once_even_if_the_file_never_ends() {
    run(async {
        let store = Counted { puts_max: 3, ..Counted::new() };
        let added = add(&store, tokio::io::repeat(7), UnixFsProfile::default(), &|_| {}).await;
        assert!(matches!(added, Err(AddError::Access(error)) if error.source.to_string() == "refused"));
    });
}

#[test]
fn futures_can_move_between_threads() {
    fn check(_: impl Send) {}
    let store = Counted::new();
    check(add(&store, &b""[..], SMALL, &|_| {}));
    check(crate::import::import(&store, &b""[..], Default::default(), &|_| {}));
    check(crate::export::export(store.clone(), Vec::new(), Vec::new(), &|_| {}));
    check(crate::missing::missing(&store, &[], Default::default()));
}
