//! Tests of the default opener. None sends a request.

use std::fs;
use std::sync::Arc;

use blockraft_node::BucketOpener;
use blockraft_objects::{ErrorKind, ObjectError};

use super::DefaultBucketOpener;
use crate::bucket::key_file::KEY_FILE;

#[tokio::test]
async fn only_buckets_and_absolute_directories_are_opened() {
    let dir = tempfile::tempdir().unwrap();
    let opener = DefaultBucketOpener::new(dir.path());
    let path = dir.path().display();
    for address in [path.to_string(), format!("file://{path}")] {
        opener.open(&address).await.unwrap().put("key", "bytes".into()).await.unwrap();
    }
    assert_eq!(fs::read(dir.path().join("key")).unwrap(), b"bytes");
    for address in [".", "src", "bucket/prefix", "", "http://127.0.0.1/bucket"] {
        assert!(opener.open(address).await.unwrap_err().to_string().contains("s3://bucket/prefix"), "{address}");
    }
    assert!(opener.open(&format!("{path}/unmounted")).await.is_err());
}

#[test]
fn a_restore_without_keys_names_the_file_around_the_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let error =
        DefaultBucketOpener::new(&dir.path().join("new/node-1")).open_here("s3://bucket", |_| None).unwrap_err();
    assert!(error.to_string().contains("new/bucket.env"), "{error}");
}

#[test]
fn each_opening_reads_the_file_and_missing_variables_name_both_places() {
    let dir = tempfile::tempdir().unwrap();
    let opener = DefaultBucketOpener::new(dir.path());
    let file = dir.path().join(KEY_FILE);
    let environment = |name: &str| (name == "AWS_ENDPOINT_URL").then(|| "http://127.0.0.1:1".to_owned());
    let error = opener.open_here("s3://bucket", |_| None).unwrap_err().to_string();
    assert!(["AWS_ENDPOINT_URL", "environment", file.to_str().unwrap()].iter().all(|part| error.contains(part)));
    assert!(opener.open_here("s3://bucket", environment).is_err());
    fs::write(&file, "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret").unwrap();
    assert!(opener.open_here("s3://bucket", environment).is_ok());
    assert!(opener.open_here("s3://bucket", |_| None).is_err());
}

#[tokio::test]
async fn a_bucket_keeps_its_credentials_until_they_are_changed_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let opener = DefaultBucketOpener::new(dir.path());
    let open = |secret: &str| {
        let text = format!("AWS_ENDPOINT_URL=http://127.0.0.1:1\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY={secret}");
        fs::write(dir.path().join(KEY_FILE), text).unwrap();
        opener.open_here("s3://bucket", |_| None).unwrap()
    };
    for (kind, is_kept) in [(ErrorKind::Unavailable, true), (ErrorKind::Refused, false)] {
        let before = open("hush");
        opener.threads.run(async move { Err::<(), _>(ObjectError::new(kind, "failed")) }).await.unwrap_err();
        assert_eq!(Arc::ptr_eq(&before, &open("hush")), is_kept);
    }
    assert!(!Arc::ptr_eq(&open("other"), &open("hush")));
    assert!(!format!("{opener:?}").contains("hush"));
}
