//! The HTTP routes for operators. They work with any `App`, and have no authentication.

use std::path::PathBuf;

use axum::extract::{Path, State};
use axum::routing::{get, post, put};
use axum::{Json, Router};
use blockraft_raft::{App, NodeId, PeerHealth, RaftNode};
use serde_json::{Value, json};

use crate::clock::now_ms;
use crate::error::HttpResult;

/// The routes under `/admin`. Backups are written into the directory `backups`.
pub fn routes<A: App>(backups: PathBuf) -> Router<RaftNode<A>> {
    Router::new()
        .route("/admin/status", get(status))
        .route("/admin/peers", get(peers))
        .route("/admin/members", get(members))
        .route("/admin/members/{id}", put(add_member).delete(remove_member))
        .route("/admin/learners/{id}", put(add_learner))
        .route("/admin/leader/{id}", put(transfer_leadership))
        .route("/admin/snapshot", post(snapshot))
        .route("/admin/backup", post(|node| backup(node, backups)))
        .route("/admin/compare", post(compare))
}

async fn status<A: App>(node: State<RaftNode<A>>) -> Json<Value> {
    Json(json!({ "raft": node.stats(), "last_entry": node.last_entry(), "group_version": node.group_version() }))
}

async fn peers<A: App>(node: State<RaftNode<A>>) -> Json<Vec<PeerHealth>> {
    Json(node.peers())
}

/// Succeeds only on an up-to-date member with a quorum, so it also serves as a readiness probe.
async fn members<A: App>(node: State<RaftNode<A>>) -> HttpResult<Json<Value>> {
    let members = node.members().await?;
    let voters: Vec<_> = members.voters.keys().collect();
    let learners: Vec<_> = members.learners.keys().collect();
    Ok(Json(json!({ "voters": voters, "learners": learners })))
}

async fn add_member<A: App>(node: State<RaftNode<A>>, Path(id): Path<u64>, address: String) -> HttpResult<()> {
    Ok(node.add_member(NodeId(id), address).await?)
}

async fn remove_member<A: App>(node: State<RaftNode<A>>, Path(id): Path<u64>) -> HttpResult<()> {
    Ok(node.remove_member(NodeId(id)).await?)
}

async fn add_learner<A: App>(node: State<RaftNode<A>>, Path(id): Path<u64>, address: String) -> HttpResult<()> {
    Ok(node.add_learner(NodeId(id), address).await?)
}

async fn transfer_leadership<A: App>(node: State<RaftNode<A>>, Path(id): Path<u64>) -> HttpResult<()> {
    Ok(node.transfer_leadership(NodeId(id)).await?)
}

async fn snapshot<A: App>(node: State<RaftNode<A>>) -> HttpResult<Json<Value>> {
    let index = node.snapshot().await?;
    Ok(Json(json!({ "index": index })))
}

/// The server names the file, so that a request can't write to an arbitrary path.
async fn backup<A: App>(node: State<RaftNode<A>>, directory: PathBuf) -> HttpResult<Json<Value>> {
    let path = directory.join(format!("{}.backup", now_ms()));
    let index = node.backup(&path).await?;
    Ok(Json(json!({ "index": index, "path": path.to_string_lossy() })))
}

async fn compare<A: App>(node: State<RaftNode<A>>) -> HttpResult<Json<Value>> {
    let comparison = node.compare_replicas().await?;
    Ok(Json(json!({ "all_equal": comparison.all_equal(), "index": comparison.index, "members": comparison.members })))
}
