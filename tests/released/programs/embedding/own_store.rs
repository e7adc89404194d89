use std::path::Path;

use blockraft_server::blocks::BlockStore;
use blockraft_server::{Server, ServerError};

async fn start<S: BlockStore>(open: fn(&Path, bool) -> std::io::Result<S>) -> Result<Server, ServerError> {
    let builder = Server::builder("data").create_if_missing();
    builder.block_store(async move |context| Ok(open(context.path(), context.is_new())?)).start().await
}
