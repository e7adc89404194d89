//! Talks HTTP to real processes.

use std::io::{BufReader, Write};

use ring::digest::{SHA256, digest};
use xtask::live::reply::{Reply, connect, request_head};
use xtask::live::wait;

use crate::group::{Group, TIMEOUT, cas_path};

#[test]
fn any_member_serves_the_protocol_even_after_the_leader_is_killed() {
    let group = Group::start(8);
    let large = Vec::from_iter((0..2_500_000_u32).map(|index| (index % 251) as u8));
    let action = format!("/ac/{}", "a".repeat(64));
    let entries = [
        (cas_path(digest(&SHA256, &large)), &large[..]),
        (cas_path(digest(&SHA256, b"")), b""),
        (action.clone(), b"new"),
    ];
    assert_eq!(send(&group, 0, "PUT", &action, b"old").status, 200);
    assert_eq!(send(&group, 2, "GET", &format!("/any/prefix{action}"), b"").body, b"old");
    for (path, body) in &entries {
        assert_eq!(send(&group, 1, "PUT", path, body).status, 200);
    }

    let leader = group.leader();
    group.kill(leader);
    let [one, other] = [1, 2].map(|offset| (leader + offset) % 3);
    for (path, body) in &entries {
        let head = send(&group, one, "HEAD", path, b"");
        assert_eq!((head.status, head.header("content-length")), (200, body.len().to_string().as_str()));
        let reply = send(&group, other, "GET", path, b"");
        assert!(reply.status == 200 && reply.body == *body, "{path}");
        assert_eq!(send(&group, one, "DELETE", path, b"").status, 204);
        for method in ["GET", "HEAD", "DELETE"] {
            assert_eq!(send(&group, other, method, path, b"").status, 404);
        }
    }
    wait_until_empty(&group, one);
}

#[test]
fn bad_requests_get_clear_errors_and_leave_nothing_behind() {
    let group = Group::start(4);
    let path = cas_path(digest(&SHA256, b"right"));
    let refused = |request: &str, body: &[u8], status: u16, text: &str| {
        // Like many clients, this one reads the response only after it has sent everything.
        let mut stream = connect(group.addresses[0], TIMEOUT).unwrap();
        stream.write_all(request_head(group.addresses[0], request, body.len()).as_bytes()).unwrap();
        stream.write_all(body).expect(request);
        let reply = Reply::next(&mut BufReader::new(stream)).unwrap();
        assert!(reply.status == status && reply.text().contains(text), "{request}: {} {}", reply.status, reply.text());
    };
    refused(&format!("PUT {path}"), b"wrong", 400, "not the hash in the path");
    for hash in ["abc".to_owned(), "A".repeat(64), "g".repeat(64), "a".repeat(65)] {
        refused(&format!("GET /ac/{hash}"), b"", 400, "64 lower-case hexadecimal digits");
    }
    refused(&format!("PUT {path} | Transfer-Encoding: chunked"), b"", 411, "Content-Length");
    for size in [4 << 20, i64::MAX] {
        refused(&format!("PUT {path} | Content-Length: {size}"), b"", 413, "size limit");
        refused(&format!("PUT {path} | Content-Length: {size} | Expect: 100-continue"), b"", 413, "size limit");
    }

    // More than the buffers of both sockets hold.
    let large = vec![7; 32 << 20];
    refused(&format!("PUT {path}"), &large, 413, "size limit");
    refused("PUT /cas/abc", &large, 400, "64 lower-case hexadecimal digits");
    refused("PUT /ab/cdef", &large, 404, "layout=bazel");
    refused(&format!("POST {path}"), &large, 405, "PUT");
    refused("PUT /status", &large, 405, "GET");

    let mut broken = connect(group.addresses[0], TIMEOUT).unwrap();
    broken.write_all(request_head(group.addresses[0], &format!("PUT {path}"), 3 << 20).as_bytes()).unwrap();
    broken.write_all(&vec![7; 3 << 19]).unwrap();
    let is_running = || group.status(1).filter(|status| status["leased"].as_u64() > Some(1 << 20));
    wait::until(TIMEOUT, is_running).expect("the upload starts");
    drop(broken);

    wait_until_empty(&group, 1);
    refused(&format!("GET {path}"), b"", 404, "not in the cache");
}

fn send(group: &Group, member: usize, method: &str, path: &str, body: &[u8]) -> Reply {
    Reply::send(group.addresses[member], &format!("{method} {path}"), body, TIMEOUT).unwrap()
}

fn wait_until_empty(group: &Group, member: usize) {
    wait::until(TIMEOUT, || group.status(member).filter(|status| status["used"] == 0)).expect("the garbage is deleted");
}
