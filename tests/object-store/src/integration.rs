//! The integration tests of `object_store`, each on a follower of a new group. The README lists those that don't apply.

use object_store::{DynObjectStore, Error, integration};

use crate::group::{Group, TIMEOUT};

macro_rules! tests {
    ($($name:ident($($argument:expr),*);)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            on_follower(async |store| integration::$name(store, $($argument),*).await).await;
        }
    )*};
}

tests! {
    copy_if_not_exists();
    copy_rename_nonexistent_object();
    get_opts();
    list_uses_directories_correctly();
    list_with_delimiter();
    list_with_offset_exclusivity();
    multipart_out_of_order();
    multipart_race_condition(LAST_WRITER_WINS);
    put_get_attributes();
    put_get_delete_list();
    put_opts(SUPPORTS_UPDATE);
    rename_and_copy();
    stream_get();
}

#[tokio::test(flavor = "multi_thread")]
async fn get_nonexistent_object() {
    let result = on_follower(async |store| integration::get_nonexistent_object(store, None).await).await;
    assert!(matches!(result, Err(Error::NotFound { .. })), "{result:?}");
}

async fn on_follower<T>(test: impl AsyncFnOnce(&DynObjectStore) -> T) -> T {
    let group = Group::create().await;
    let run = async { test(&*group.stores[(group.leader().await + 1) % 3]).await };
    let result = tokio::time::timeout(TIMEOUT, run).await.expect("the test ends");
    group.stop().await;
    result
}

const LAST_WRITER_WINS: bool = true;
const SUPPORTS_UPDATE: bool = true;
