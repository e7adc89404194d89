//! Version 0 of the service, which can't decode `Cancel`. Of the clients' routes, it has only the one that the test needs.

mod command;

use std::{fs, io};

use axum::Router;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::post;
use blockraft_raft::{App, Database, Deduplicated, RaftNode, Request, Snapshot, SnapshotReader};
use clap::Parser;
use job_queue::command::{Command, Reply};
use job_queue::error::HttpResult;
use job_queue::queue::Queue;
use job_queue::server::{self, Options};

use crate::command::OldCommand;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false).init();
    fs::create_dir_all(&options.data)?;
    let queue = Queue::new(redb::Database::create(options.data.join("jobs.redb"))?)?;
    let node = server::start(&options, Deduplicated::new(OldQueue(queue))).await?;
    server::serve(&options, node, Router::new().route("/jobs", post(submit))).await
}

async fn submit(
    node: State<RaftNode<Deduplicated<OldQueue>>>,
    headers: HeaderMap,
    payload: String,
) -> HttpResult<Reply> {
    let key = headers.get("idempotency-key").ok_or_else(|| io::Error::other("send an idempotency key"))?;
    Ok(node.append_entry(Request::new(key, OldCommand::Submit { payload })).await??)
}

struct OldQueue(Queue);

impl App for OldQueue {
    type Command = OldCommand;
    type Reply = Reply;

    fn apply(&mut self, command: OldCommand) -> Reply {
        self.0.apply(match command {
            OldCommand::Submit { payload } => Command::Submit { payload },
            OldCommand::Lease { until_ms } => Command::Lease { until_ms },
            OldCommand::Complete { id, attempt } => Command::Complete { id, attempt },
            OldCommand::Expire { now_ms } => Command::Expire { now_ms },
        })
    }

    fn snapshot(&self) -> Snapshot {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.restore(snapshot)
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        self.0.database()
    }
}
