//! Tests an `add` that fails after it has reported CIDs.

use axum::body::{Body, to_bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use blockraft_files::TreeOptions;
use blockraft_node::{Account, Consistency, Owner, OwnerUpdate, PinExtent};

use super::Adding;
use crate::connections::patience::UPLOAD_PATIENCE;
use crate::rpc::cid_text::CidText;
use crate::rpc::failure::Failure;
use crate::rpc::output::{Form, LateFailure, stream};
use crate::rpc::payer::Payer;
use crate::rpc::pins;
use crate::rpc::query::Query;
use crate::rpc::upload::{Pieces, Upload};
use crate::tests::site::Site;

#[tokio::test]
async fn reported_files_do_not_become_garbage_when_the_response_breaks_off() {
    let (site, owner) = (Site::new().await, Owner::new("alice").unwrap());
    let node = &site.access.node;
    node.set_owner(None, owner.clone(), OwnerUpdate::default()).await.unwrap();
    let payer = Payer { pins: node.pin_set(), account: Some(Account::of_owner(node, owner.clone())) };
    let adding = Adding {
        node: node.clone(),
        options: TreeOptions::default(),
        text: CidText::of(&Query::parse("")).unwrap(),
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
    let mut upload = Upload::of(&headers, Pieces::of(Body::from(body), UPLOAD_PATIENCE)).unwrap();
    let response = stream(LateFailure::Break, Form::Lines, |output| {
        Box::pin(async move {
            adding.run(payer, None, &mut upload, output).await?;
            Err(Failure::new("the client is gone"))
        })
    });
    to_bytes(response.await.unwrap().into_body(), usize::MAX).await.unwrap_err();
    let record = node.owner(&owner, Consistency::Linearizable).await.unwrap().value.unwrap();
    assert_eq!(record.usage.uploaded_blocks, 1);
}
