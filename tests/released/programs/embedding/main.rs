use blockraft_server::Server;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::builder("data").create_if_missing().start().await?;
    let root = server.add("photos").await?;
    server.shutdown().await?;

    let server = Server::builder("data").start().await?;
    server.restore(&root, "photos-again").await?;
    Ok(server.shutdown().await?)
}
