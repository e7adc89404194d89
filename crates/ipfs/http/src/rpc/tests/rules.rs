//! What holds for all commands.

use blockraft_blocks::{Block, Codec, HashCode};

use crate::rpc::tests::client::serve;

#[tokio::test]
async fn commands_are_posted_and_known() {
    let served = serve().await;
    let get = served.send("GET", "version", "", b"").await;
    assert_eq!(get.status, 405);
    assert!(get.head.contains("allow: options, post"), "{}", get.head);
    assert_eq!(served.send("OPTIONS", "version", "", b"").await.status, 200);
    assert_eq!(served.post("files/list").await.status, 404);
    assert_eq!(served.post("version").await.json()["Version"], "0.7.0");
    let for_kubo = served.send("POST", "version", "User-Agent: go-ipfs-cmds/http\r\n", b"").await;
    assert_eq!(for_kubo.json()["Version"], "0.40.1");
    assert_eq!(served.post("version?stream-channels=true&paths=x&unheard=of").await.status, 200);
    let id = served.post("id").await.json()["ID"].as_str().unwrap().to_owned();
    assert_eq!((id.len(), &id[..2]), (46, "Qm"), "clients read the id as the hash of a key");
}

#[tokio::test]
async fn pages_of_other_sites_are_refused() {
    let served = serve().await;
    let port = served.address.port();
    let status = async |headers: &str| served.send("POST", "version", headers, b"").await.status;
    assert_eq!(status("User-Agent: Mozilla/5.0 (X11)\r\n").await, 403);
    assert_eq!(status("Origin: https://example.org\r\n").await, 403);
    assert_eq!(status("Origin: null\r\n").await, 403);
    assert_eq!(status("Referer: https://example.org/page\r\n").await, 403);
    assert_eq!(status(&format!("Host: example.org:{port}\r\n")).await, 403, "the name leads here by a trick");
    assert_eq!(status("Origin: http://localhost:1\r\n").await, 403, "another server on this machine");
    assert_eq!(status(&format!("Origin: http://127.0.0.2:{port}\r\n")).await, 403, "another loopback address");
    let own = format!("Origin: http://127.0.0.1:{port}\r\nUser-Agent: Mozilla/5.0\r\n");
    assert_eq!(status(&own).await, 200);
    assert_eq!(status("User-Agent: node-fetch\r\n").await, 200);
    assert_eq!(status(&format!("Host: localhost:{port}\r\n")).await, 200);
}

#[tokio::test]
async fn bad_arguments_are_told_from_failures() {
    let served = serve().await;
    for (command, words) in [
        ("block/get", "required"),
        ("block/get?arg=nonsense", "invalid path"),
        ("pin/ls?type=odd", "invalid type"),
        ("pin/ls?stream=maybe", "true or false"),
        ("refs/local?cid-base=base7", "cid-base"),
        ("cat?arg=x&offset=-1", "not a number"),
        ("version?timeout=soon", "not a valid duration"),
        ("block/put", "multipart"),
    ] {
        let response = served.post(command).await;
        assert!(response.status == 400 && response.failure().contains(words), "{command}: {}", response.text());
    }
    let absent = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
    for path in [absent.to_owned(), format!("/ipfs/{absent}"), format!("ipfs://{absent}")] {
        let response = served.post(&format!("cat?arg={path}")).await;
        assert_eq!(
            (response.status, response.failure()),
            (500, format!("block was not found locally (offline): ipld: could not find {absent}"))
        );
    }
}

#[tokio::test]
async fn uploads_are_read_as_clients_write_them() {
    let served = serve().await;
    let boundary = "----------------------------1";
    for form in [format!("boundary={boundary}"), format!("boundary=\"{boundary}\"")] {
        let part = "Content-Disposition: form-data; filename=\"\"; name=\"file\"\r\n\r\nhello world\r\n";
        let body = format!("--{boundary}\r\n{part}--{boundary}\r\n{part}--{boundary}--");
        let headers = format!("Content-Type: multipart/form-data; {form}\r\n");
        let response = served.send("POST", "block/put", &headers, body.as_bytes()).await;
        assert_eq!(response.lines().len(), 2);
        // The same in chunks that end anywhere.
        let chunks: String =
            body.as_bytes().chunks(7).map(|piece| chunk(std::str::from_utf8(piece).unwrap())).collect();
        let request = format!(
            "POST /api/v0/block/put HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n{headers}\
             Transfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n"
        );
        assert_eq!(served.exchange(request.as_bytes()).await.lines(), response.lines());
    }
}

fn chunk(text: &str) -> String {
    format!("{:x}\r\n{text}\r\n", text.len())
}

#[tokio::test]
async fn an_upload_that_breaks_off_is_no_file() {
    let served = serve().await;
    let headers = "Content-Type: multipart/form-data; boundary=line\r\n";
    let part = "--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\nhello";
    for body in [part, "--line\r\nContent-Disp", ""] {
        let response = served.send("POST", "add", headers, body.as_bytes()).await;
        assert!(!response.failure().is_empty(), "{body:?}");
    }
    let endless = format!("--line\r\nContent-Disposition: {}", "x".repeat(3 << 20));
    let response = served.send("POST", "add", headers, endless.as_bytes()).await;
    assert!(response.failure().contains("too long"), "{}", response.text());
}

#[tokio::test]
async fn a_failure_behind_the_first_byte_is_no_end() {
    let served = serve().await;
    let file = vec![7; 600_000];
    let root = served.upload("add?chunker=size-1000", &[("", &file)]).await.json()["Hash"].clone();
    let root = root.as_str().unwrap();
    served.post(&format!("pin/rm?arg={root}")).await.json();
    // The leaves are equal, but for a node of the middle: one of its own blocks goes.
    let refs = served.post(&format!("refs?arg={root}")).await.lines();
    let last = refs.last().unwrap()["Ref"].as_str().unwrap();
    served.post(&format!("block/rm?arg={last}")).await.json();

    let command = format!("get?arg={root}");
    let broken = served.post(&command).await;
    assert!(broken.status == 200 && !broken.is_whole && !broken.body.is_empty(), "{}", broken.head);
    let told = served.send("POST", &command, "TE: trailers\r\n", b"").await;
    assert!(
        told.is_whole
            && told
                .trailers
                .to_lowercase()
                .contains("x-stream-error: block was not found locally (offline): ipld: could not find")
    );
}

#[tokio::test]
async fn cids_are_told_in_the_base_that_the_client_wants() {
    let served = serve().await;
    let block = Block::hash(HashCode::Sha2_256, "hello");
    served.node.put(block.clone()).await.unwrap();
    let cid = block.cid(Codec::RAW).to_string();
    for (base, start) in [("base32", "b"), ("base16", "f"), ("base58btc", "z"), ("base36", "k"), ("base64url", "u")] {
        let key = served.post(&format!("block/stat?arg={cid}&cid-base={base}")).await.json()["Key"].clone();
        assert!(key.as_str().unwrap().starts_with(start), "{key}");
    }
    let v0 = "Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD";
    let hash = async |base: &str| {
        let added = served.upload(&format!("add?cid-base={base}"), &[("", b"hello world")]).await;
        added.json()["Hash"].as_str().unwrap().to_owned()
    };
    assert_eq!(hash("base58btc").await, v0, "a CIDv0 has no other form in its own base");
    assert!(hash("base32").await.starts_with("bafybei"));
}

#[tokio::test]
async fn a_refusal_waits_for_the_end_of_the_upload() {
    let served = serve().await;
    // More than the buffers of both sockets: a client that can't finish sending would never read the response.
    let long = vec![0; 20 << 20];
    assert!(served.upload("add?chunker=robin", &[("a", &long)]).await.failure().contains("chunker"));
    assert_eq!(served.upload("files/wrote", &[("a", &long)]).await.status, 404);
    assert!(served.upload("block/put", &[("a", &long)]).await.failure().contains("over 2MiB"));
}

#[tokio::test]
async fn a_client_chooses_how_long_to_wait() {
    let served = serve().await;
    // The end of the upload never comes.
    let request = "POST /api/v0/add?timeout=20ms HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: 99\r\n\
                   Content-Type: multipart/form-data; boundary=line\r\n\r\n--line\r\n";
    assert_eq!(served.exchange(request.as_bytes()).await.failure(), "context deadline exceeded");
}

#[tokio::test]
async fn links_and_paths_of_an_upload_are_bounded() {
    let served = serve().await;
    for (links, status) in [(1, 400), (2, 200), (10_000, 200), (10_001, 400)] {
        let response = served.upload(&format!("add?max-file-links={links}"), &[("", b"x")]).await;
        assert_eq!(response.status, status, "{links}");
    }
    let path = format!("{}/a", "x".repeat(4095));
    assert!(served.upload("add", &[(path.as_str(), b"x")]).await.failure().contains("4096 bytes"));
}

#[tokio::test]
async fn options_that_would_change_the_result_are_not_ignored() {
    let served = serve().await;
    for command in ["dag/export?arg=bafkqaaa&local-only=true", "add?nocopy", "dag/import?local-only&pin-roots"] {
        assert!(served.upload(command, &[("", b"x")]).await.failure().contains("not supported"), "{command}");
    }
    assert_eq!(served.upload("add?preserve-mode=false", &[("", b"x")]).await.status, 200);
}
