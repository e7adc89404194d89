//! Secrets and lists of members as people type them, and volumes that don't fit a plan.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use blockraft_transport_quic::ClientConnection;

use crate::certificates::CaDirectory;
use crate::data_dir::NodeFile;
use crate::location::lasting_address;
use crate::tests::settle::WATCHDOG;
use crate::{ClusterPlan, ClusterSecret, ErrorKind, SecretError, Server};

#[test]
fn a_secret_survives_editors_and_shells_and_other_texts_are_refused_without_a_quote() {
    let secret = ClusterSecret::generate().expect("made");
    let text = secret.to_text();
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let read = |bytes: Vec<u8>| {
        fs::write(&file, bytes).expect("written");
        ClusterSecret::read(&file)
    };
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let pasted = format!("\u{a0}{text}").into();
    for variant in [text.trim_end().into(), text.replace('\n', "\n    ").into(), windows.into(), wide, pasted] {
        assert_eq!(read(variant).expect("read").to_text(), text);
    }
    let unmarked = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for undecodable in [[b"\xa0", text.as_bytes()].concat(), unmarked] {
        let error = anyhow::Error::from(read(undecodable).expect_err("refused"));
        assert!(format!("{error:#}").ends_with("save the file as UTF-8"), "{error:#}");
    }
    let other = ClusterSecret::generate().expect("made");
    let mixed = text.replace(&secret.authority.key_pem(), &other.authority.key_pem());
    for wrong in ["", "hunter2", &text[..text.len() - 40], &mixed] {
        assert!(matches!(read(wrong.into()), Err(SecretError::Malformed)), "{wrong}");
    }
    assert!(!format!("{secret:?}").contains("KEY"));
}

#[test]
fn notations_of_a_list_give_one_plan_and_errors_are_named() {
    let secret = ClusterSecret::generate().expect("made");
    let plan = |name, members| ClusterPlan::new(name, members, secret.clone()).map(|plan| plan.listed());
    let plain = plan("a", "a=a.example:1,b=b.example:1").expect("valid");
    for notation in ["b.example:1, a.example:1,", "A = A.example:1\r\nb=b.example:1\r\n", "\"a.example:1 b.example:1\""]
    {
        assert_eq!(plan("A\r", notation).expect(notation), plain);
    }
    for (members, said) in [
        ("b:1,c:1", "not among the members (b, c)"),
        ("a:1,a:2", "a is listed twice"),
        ("a=h:1,b=h:1", "h:1 is listed twice"),
        ("10.0.0.1:1", "needs a name"),
        ("a=0.0.0.0:1", "can't reach"),
        ("a=h", "\"a=h\""),
    ] {
        let error = plan("a", members).expect_err(members).to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn a_volume_follows_its_address_and_refuses_another_name_or_secret() {
    let volume = tempfile::tempdir().expect("a temporary directory");
    let [secret, other] = [(); 2].map(|()| ClusterSecret::generate().expect("made"));
    let start = |name: &str, address, secret: &ClusterSecret| {
        let plan = ClusterPlan::new(name, &format!("{name}={address}"), secret.clone()).expect("valid");
        Server::builder(volume.path()).member_of(plan).start()
    };
    for address in [lasting_address(), lasting_address()] {
        let server = start("a", address, &secret).await.expect("started");
        assert_eq!((server.cluster(), server.address()), (secret.cluster(), address));
        server.shutdown().await.expect("stopped");
    }
    for (name, secret) in [("b", &secret), ("a", &other)] {
        assert_eq!(start(name, lasting_address(), secret).await.expect_err("refused").kind(), ErrorKind::Configuration);
    }

    fs::write(volume.path().join("client/client.toml"), "damaged").expect("written");
    start("a", lasting_address(), &secret).await.expect("needs no client folder").shutdown().await.expect("stopped");

    let data_dir = volume.path().join("node");
    let first = NodeFile::read(&data_dir).expect("readable").incarnation;
    fs::remove_file(data_dir.join("node.toml")).expect("removed");
    assert_eq!(start("a", lasting_address(), &secret).await.expect_err("the stores stay").kind(), ErrorKind::Storage);
    let [foreign, client] = ["node.new", "client.new"].map(|name| volume.path().join(name));
    fs::rename(&data_dir, &foreign).expect("moved");
    let _gone_once_the_member_votes = fs::remove_file(foreign.join("newcomer"));
    let refused = start("a", lasting_address(), &secret).await.expect_err("a foreign folder stays");
    assert!(format!("{refused:#}").contains("move the directory away"), "{refused:#}");
    fs::remove_dir_all(foreign).and_then(|()| fs::rename(volume.path().join("client"), &client)).expect("moved");
    start("a", lasting_address(), &secret).await.expect("started").shutdown().await.expect("stopped");
    assert_ne!(NodeFile::read(&data_dir).expect("readable").incarnation, first);
    assert!(client.exists() && volume.path().join("client").exists());
}

#[tokio::test]
async fn a_restart_with_a_later_secret_ends_the_trust_in_the_old_authority_and_the_old_secret_does_not_restore_it() {
    let [volume, elsewhere] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let old = ClusterSecret::generate().expect("made");
    let address = lasting_address();
    let accepts = async |secret: &ClusterSecret, client: &ClusterSecret| {
        let plan = ClusterPlan::new("a", &format!("a={address}"), secret.clone()).expect("valid");
        let server = Server::builder(volume.path()).member_of(plan).start().await.expect("started");
        let credentials = client.admin().expect("issued");
        let is_accepted = match ClientConnection::connect(&address.into(), &credentials, old.cluster()).await {
            Ok(connection) => connection.prove().await.is_ok(),
            Err(_) => false,
        };
        server.shutdown().await.expect("stopped");
        is_accepted
    };
    assert!(accepts(&old, &old).await);
    for name in ["ca.key", "ca.pem", "cluster.toml"] {
        fs::copy(volume.path().join(name), elsewhere.path().join(name)).expect("copied");
    }
    let mut authority = CaDirectory::open(elsewhere.path()).expect("opened");
    authority.renew_authority().and_then(|_| authority.drop_predecessor()).expect("replaced");
    let new = ClusterSecret::of(authority);
    assert_eq!([accepts(&new, &old).await, accepts(&old, &old).await, accepts(&old, &new).await], [false, false, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_overview_names_the_members() {
    let volume = tempfile::tempdir().expect("made");
    let secret = ClusterSecret::generate().expect("made");
    let plan = ClusterPlan::new("db-3", &format!("db-3={}", lasting_address()), secret).expect("valid");
    let builder = Server::builder(volume.path()).member_of(plan).set("http_api", "127.0.0.1:0");
    let server = builder.start().await.expect("started");
    let begun = Instant::now();
    let mut response = String::new();
    while !response.contains(r#""name":"db-3""#) {
        assert!(begun.elapsed() < WATCHDOG, "{response}");
        let mut stream = TcpStream::connect(server.http_api().expect("bound")).expect("connected");
        write!(stream, "GET /overview HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").expect("sent");
        response.clear();
        stream.read_to_string(&mut response).expect("read");
    }
    server.shutdown().await.expect("stopped");
}
