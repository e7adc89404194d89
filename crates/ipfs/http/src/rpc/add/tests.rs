//! Tests an `add` that fails after it has reported CIDs.

use axum::body::{Body, to_bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use blockraft_files::TreeOptions;
use blockraft_node::{Consistency, Owner, OwnerUpdate, PinExtent, QuotaAccount};

use super::AddOperation;
use crate::connections::timeouts::UPLOAD_TIMEOUT;
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::output::{MidStreamErrorFormat, StreamFormat, stream};
use crate::rpc::pins;
use crate::rpc::query::RpcQuery;
use crate::rpc::upload::{BodyChunks, MultipartUpload};
use crate::rpc::upload_factory::UploadFactory;
use crate::tests::site::Site;

#[tokio::test]
async fn reported_files_do_not_become_garbage_when_the_response_breaks_off() {
    let site = Site::new().await;
    let owner = Owner::new("alice").unwrap();
    let node = &site.access.node;
    node.set_owner(None, owner.clone(), OwnerUpdate::default()).await.unwrap();
    let upload_factory =
        UploadFactory { pins: node.pin_set(), account: Some(QuotaAccount::of_owner(node, owner.clone())) };
    let adding = AddOperation {
        node: node.clone(),
        options: TreeOptions::default(),
        text: CidOutputFormat::of(&RpcQuery::parse("")).unwrap(),
        keep: false,
        silent: false,
        only_hash: false,
        progress: false,
        wrap: false,
        needs_names: false,
        pin: pins::options(PinExtent::Recursive, None).unwrap(),
    };
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("multipart/form-data; boundary=b"))]);
    let body = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\ntext\r\n--b--\r\n";
    let mut upload = MultipartUpload::of(&headers, BodyChunks::of(Body::from(body), UPLOAD_TIMEOUT)).unwrap();
    let response = stream(MidStreamErrorFormat::Break, StreamFormat::Lines, |output| {
        Box::pin(async move {
            adding.run(upload_factory, None, &mut upload, output).await?;
            Err(RpcError::new("the client is gone"))
        })
    });
    to_bytes(response.await.unwrap().into_body(), usize::MAX).await.unwrap_err();
    let record = node.owner(&owner, Consistency::Linearizable).await.unwrap().value.unwrap();
    assert_eq!(record.usage.uploaded_blocks, 1);
}
