//! The denylist applies to the RPC's reads, for every caller.

use blockraft_blocks::Codec;
use blockraft_node::OwnerUpdate;

use crate::TokenScope;
use crate::tests::client::ask;
use crate::tests::owners::User;
use crate::tests::secure::token;
use crate::tests::site::Site;

#[tokio::test]
async fn no_caller_reads_a_denied_block() {
    let site = Site::new().await;
    let file = site.add_block(Codec::RAW, "denied").await;
    site.denylist.replace(format!("/ipfs/{file}").parse().unwrap());
    let commands = READS.map(|command| format!("{command}?arg={file}"));
    for command in &commands {
        let response = ask(site.api, "POST", &format!("/api/v0/{command}"), &[]).await;
        assert!(response.status == 500 && response.text().contains(BLOCKED), "{command}: {}", response.text());
    }
    let operator = User::with(&site, &token(&site.access.node, "ops", TokenScope::Admin, None, None).await);
    for user in [operator, User::new(&site, "alice", OwnerUpdate::default()).await] {
        for command in &commands {
            let response = user.call(command, b"").await;
            assert!(response.status == 500 && response.text().contains(BLOCKED), "{command}: {}", response.text());
        }
    }
}

#[tokio::test]
async fn a_denied_path_is_refused_and_the_rest_of_its_directory_is_read() {
    let site = Site::new().await;
    let root = site.add_text_files(&[("denied.txt", "one"), ("other.txt", "two")]).await;
    site.denylist.replace(format!("/ipfs/{root}/denied.txt").parse().unwrap());
    let call = async |command: String| ask(site.api, "POST", &format!("/api/v0/{command}"), &[]).await;
    for command in READS.into_iter().chain(["resolve", "dag/resolve", "files/stat"]) {
        let denied = call(format!("{command}?arg=/ipfs/{root}/denied.txt")).await;
        assert!(denied.text().contains(BLOCKED), "{command}: {}", denied.text());
        assert_eq!(call(format!("{command}?arg=/ipfs/{root}/other.txt")).await.status, 200, "{command}");
    }
    assert!(call(format!("ls?arg={root}")).await.text().contains("other.txt"));
    let archive = ask(site.api, "POST", &format!("/api/v0/get?arg={root}"), &["TE: trailers"]).await;
    let told = format!("{}{}", String::from_utf8_lossy(&archive.body), archive.trailers);
    assert!(told.contains(BLOCKED) && !told.contains("denied.txt"), "{told}");
}

#[tokio::test]
async fn denied_content_in_mfs_is_not_read_but_can_be_removed() {
    let site = Site::new().await;
    let file = site.add_block(Codec::RAW, "denied").await;
    let call = async |command: String| ask(site.api, "POST", &format!("/api/v0/{command}"), &[]).await;
    for command in [format!("files/cp?arg=/ipfs/{file}&arg=/a"), format!("pin/add?arg={file}")] {
        assert_eq!(call(command).await.status, 200);
    }
    site.denylist.replace(format!("/ipfs/{file}").parse().unwrap());
    assert!(call("files/read?arg=/a".to_owned()).await.text().contains(BLOCKED));
    for command in ["files/ls?long=true".to_owned(), "files/rm?arg=/a".to_owned(), format!("pin/rm?arg={file}")] {
        let response = call(command).await;
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

const READS: [&str; 9] = ["block/get", "block/stat", "cat", "dag/export", "dag/get", "dag/stat", "get", "ls", "refs"];

const BLOCKED: &str = "is blocked and cannot be provided";
