//! The IPFS gateways: blocks, CAR files, files and directories.

mod asked;
mod block;
mod car;
mod conditions;
mod content;
mod entity;
mod form;
pub(crate) mod headers;
mod html;
mod listing;
mod media_type;
mod public_blocks;
mod query;
mod range;
mod refusal;
pub(crate) mod streamed;
mod tar;
mod trail;
mod value_page;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use blockraft_files::BlockAccess;

use crate::gateway::asked::Asked;
use crate::gateway::content::{content, is_unixfs};
use crate::gateway::form::Form;
use crate::gateway::public_blocks::PublicBlocks;
use crate::gateway::refusal::Refusal;
use crate::served::Served;

pub(crate) fn routes() -> Router<Arc<Served>> {
    Router::new().route("/ipfs/{*path}", get(serve)).route("/ipns/{*path}", get(refuse_mutable))
}

async fn serve(State(served): State<Arc<Served>>, request: Request) -> Response {
    answer(served, request).await.unwrap_or_else(IntoResponse::into_response)
}

async fn answer(served: Arc<Served>, request: Request) -> Result<Response, Refusal> {
    let asked = Asked::read(request.into_parts().0)?;
    if let Some(reason) = served.config.denylist.of_path(&asked.path.root, &asked.path.names) {
        return Err(Refusal::denied(reason));
    }
    let access = PublicBlocks::new(served);
    if asked.only_if_cached()
        && let Some(root) = asked.path.root.multihash()
        && access.has_blocks(std::slice::from_ref(root)).await? != [true]
    {
        return Err(Refusal::new(StatusCode::PRECONDITION_FAILED, format!("no block {}", asked.path.root)));
    }
    let trail = trail::follow(&access, &asked.path).await?;
    if let Some(reason) = trail.roots.iter().find_map(|cid| access.denial_of_inline(cid)) {
        return Err(Refusal::denied(reason));
    }
    match asked.chosen.form {
        Form::Raw => block::raw(&access, &asked, &trail).await,
        Form::Car(form) => car::car(&access, &asked, trail, form).await,
        Form::Tar => tar::tar(&access, &asked, &trail).await,
        // Scripts in web pages accept JSON, and get files named .json all the same.
        Form::Value(form) if form.is_common() && is_unixfs(trail.end.codec()) => content(&access, &asked, &trail).await,
        Form::Value(form) => block::value(&access, &asked, &trail, form).await,
        Form::Content => content(&access, &asked, &trail).await,
    }
}

async fn refuse_mutable() -> Refusal {
    Refusal::new(StatusCode::NOT_IMPLEMENTED, "mutable names (/ipns/…) are not supported")
}
