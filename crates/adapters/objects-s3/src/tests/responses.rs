//! Responses whose body contradicts their status.

use blockraft_objects::{ErrorKind, ObjectError};
use futures::TryStreamExt;
use futures::future::join_all;

use crate::tests::mock::Mock;

fn page(end: &str) -> String {
    let object = "<Key>x</Key><Size>1</Size><LastModified>2001-01-01T00:00:00Z</LastModified>";
    format!("<ListBucketResult><Contents>{object}</Contents>{end}</ListBucketResult>")
}

async fn count_listed(bodies: &[&str]) -> Result<usize, ObjectError> {
    let mock = Mock::new().await;
    let (listed, ()) = tokio::join!(mock.store().list("").try_collect::<Vec<_>>(), async {
        for body in bodies {
            mock.respond("200 OK", body).await;
        }
    });
    listed.map(|objects| objects.len())
}

#[tokio::test]
async fn a_listing_is_complete_or_fails() {
    let cut =
        |token| page(&format!("<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>"));
    let failed = "<Error><Code>InternalError</Code></Error>";
    let last = page("<IsTruncated>false</IsTruncated>");
    assert_eq!(count_listed(&[&cut("a/b="), failed, &last]).await.unwrap(), 2);
    for (body, advice) in [
        (&*page("<IsTruncated>true</IsTruncated>"), "ListObjectsV2"),
        (&cut(""), "ListObjectsV2"),
        ("<ListAllMyBucketsResult></ListAllMyBucketsResult>", "like an S3 server"),
        ("<ListBucketResult>", "like an S3 server"),
    ] {
        let error = count_listed(&[body]).await.unwrap_err();
        assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains(advice), "{error}");
        assert!(!error.is_outage());
    }
}

#[tokio::test]
async fn a_throttled_or_damaged_upload_is_retried() {
    let upload = async |code| {
        let mock = Mock::new().await;
        let body = format!("<Code>{code}</Code>");
        let store = mock.store();
        tokio::join!(async { store.put("x", vec![0].into()).await.unwrap() }, async {
            mock.respond("400 Bad", &body).await;
            mock.respond("200 OK", "").await;
        });
    };
    join_all(["ThrottlingException", "KMS.ThrottlingException", "IncompleteBody", "BadDigest"].map(upload)).await;
}
