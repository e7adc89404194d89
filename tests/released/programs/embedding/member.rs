use blockraft_server::{ClusterPlan, ClusterSecret, Server};

async fn member(name: &str) -> Result<Server, Box<dyn std::error::Error>> {
    let plan = ClusterPlan::new(name, "db-1:4001,db-2:4001,db-3:4001", ClusterSecret::read("cluster.secret")?)?;
    Ok(Server::builder("data").member_of(plan).start().await?)
}
