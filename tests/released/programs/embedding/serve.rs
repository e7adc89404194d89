use blockraft_server::{Server, ServerError};

async fn serve(until: impl Future<Output = ()>) -> Result<(), ServerError> {
    let server = Server::builder("data").create_if_missing().set("http_api", "127.0.0.1:5001").start().await?;
    tokio::select! {
        () = until => {}
        () = server.stopped() => {} // a failed disk, or a removal from the cluster
    }
    server.shutdown().await // the reason, if the server stopped by itself
}
