use std::{env, fs};

use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{NodeId, RaftNode};
use blockraft_raft_blocks::{AttachedBlock, Cid, CidBlocks, State, StateLogic, StateNode, StoreResult, Transaction, cid_of};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;

struct Names;

#[derive(serde::Serialize, serde::Deserialize)]
enum Command {
    /// Gives the attached block this name.
    Set(String),
    Remove(String),
}

impl StateLogic for Names {
    type Command = Command;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, command: Command, mut blocks: Vec<AttachedBlock>) {
        match command {
            Command::Set(name) => {
                let Some(block) = blocks.pop() else { return };
                remove(transaction, &name);
                transaction.insert(format!("name/{name}"), block.cid().to_bytes());
                transaction.insert(format!("use/{}/{name}", block.cid()), "");
                transaction.put_block(block);
            }
            Command::Remove(name) => remove(transaction, &name),
        }
    }
}

fn remove(transaction: &mut Transaction<'_>, name: &str) {
    let Some(cid) = find(transaction, name) else { return };
    transaction.remove(format!("name/{name}"));
    transaction.remove(format!("use/{cid}/{name}"));
    if transaction.scan(format!("use/{cid}/")).next().is_none() {
        transaction.delete_block(&cid);
    }
}

fn find(state: &State<'_>, name: &str) -> Option<Cid> {
    Cid::try_from(state.get(format!("name/{name}"))?).ok()
}

#[tokio::main]
async fn main() -> StoreResult<()> {
    let id: u64 = env::args().nth(1).ok_or("name this member: 1, 2 or 3")?.parse()?;
    let store = Flatfs::open(format!("store-{id}"))?;
    let table = RedbTable::open(format!("raft-{id}/blocks.redb"))?;
    let node = RaftNode::builder(NodeId(id), CidBlocks::on_disk(store, table)?.with_state::<Names>())
        .members("1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003")
        .on_disk(format!("raft-{id}"), FileLog::opener())
        .transport(Quic::from_secret(fs::read("cluster.secret")?)?)
        .start()
        .await?;
    node.wait_for(|_| Some(())).await?; // waits for the other members

    let arguments: Vec<String> = env::args().skip(2).collect();
    match &arguments[..] {
        [] => return Err(node.stopped().await.into()), // serves the other members until a failure
        [verb, name, text] if verb == "set" => {
            let block = (cid_of(0x55, text.as_bytes()), text.clone()); // 0x55 is the raw codec
            node.execute_with(Command::Set(name.clone()), [block]).await?;
        }
        [verb, name] if verb == "remove" => node.execute(Command::Remove(name.clone())).await?,
        [verb, name] if verb == "get" => {
            match node.read(|app| find(&app.state(), name).map(|cid| app.blocks().get(&cid))).await? {
                Some(block) => println!("{:?}", block.await?),
                None => println!("no such name"),
            }
        }
        _ => println!("expected `set NAME TEXT`, `get NAME` or `remove NAME`"),
    }
    println!("blocks: {}", node.read(|app| app.blocks().count()).await?);
    node.shutdown().await;
    Ok(())
}
