//! Mutated uploads and query strings.

use std::time::Duration;

use axum::body::Body;
use blockraft_blocks::Cid;
use blockraft_test_inputs::check_parser;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use tokio::runtime::Builder;

use crate::AddDefaults;
use crate::rpc::add_limits::clean_path;
use crate::rpc::add_options::tree_options;
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::guard::command_in;
use crate::rpc::options::COMMANDS;
use crate::rpc::part_headers::{check_encoding, kind_of, path_and_stat_of};
use crate::rpc::query::RpcQuery;
use crate::rpc::upload::{BodyChunks, MultipartUpload};
use crate::tests::mutated::headers;

#[test]
fn mutated_part_headers_give_a_path_inside_the_upload_and_valid_metadata() {
    let samples = [
        "content-disposition: form-data; name=\"file?mode=0644&mtime=1700000000&mtime-nsecs=5\"; filename=\"a%2Fb+c\"",
        "content-disposition: form-data; filename=\"./a/\\\"b\\\\/100%\"\ncontent-type: application/x-directory; a=b",
        "content-disposition: file; filename=a; filename*=UTF-8''d%2F%C3%A9\ncontent-transfer-encoding: binary",
    ];
    check_parser(&samples, |bytes| {
        let Some(sent) = headers(bytes).filter(|sent| check_encoding(sent).is_ok()) else { return false };
        let (Ok((path, stat)), _) = (path_and_stat_of(&sent), kind_of(&sent)) else { return false };
        assert!(stat.metadata().mode.is_none_or(|mode| mode <= 0o7777));
        assert!(stat.modified.is_none_or(|time| time.nanoseconds < 1_000_000_000));
        let encoded =
            format!("content-disposition: form-data; filename=\"{}\"", percent_encode(&path, NON_ALPHANUMERIC));
        assert_eq!(path_and_stat_of(&headers(encoded.as_bytes()).unwrap()).unwrap().0, path);
        let Ok(path) = clean_path(&path) else { return false };
        assert!(path.is_empty() || path.split(|byte| *byte == b'/').all(|name| !matches!(name, b"" | b"." | b"..")));
        true
    });
}

#[test]
fn mutated_multipart_bodies_end_and_give_only_bytes_that_were_sent() {
    let sample = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"d\"\r\n\
        Content-Type: application/x-directory\r\n\r\n\r\n\
        --b\r\nContent-Disposition: form-data; name=\"file?mode=600\"; filename=\"d%2Fa\"\r\n\r\nhello\r\n--b--\r\n";
    let sent = headers(b"content-type: multipart/form-data; boundary=b").unwrap();
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    check_parser(&[sample], |bytes| {
        let read = async {
            let mut upload =
                MultipartUpload::of(&sent, BodyChunks::of(Body::from(bytes.to_vec()), Duration::from_secs(60)))?;
            while let Some(part) = upload.next().await? {
                let content = part.into_bytes(bytes.len()).await?.unwrap();
                assert!(content.is_empty() || bytes.windows(content.len()).any(|window| window == content));
            }
            Ok::<_, RpcError>(())
        };
        runtime.block_on(read).is_ok()
    });
}

#[test]
fn mutated_queries_keep_their_arguments_and_pass_only_known_options() {
    let samples = [
        "add?chunker=size-1024&cid-version=1&hash=blake3&inline=true&inline-limit=32&trickle&max-file-links=11",
        "add?mode=0644&mtime=-5&mtime-nsecs=7&max-hamt-fanout=16&max-directory-links=3&s=rabin-16-32-64&x=%C3%A9",
        "cat/bafkqaaa?offset=1&length=2&timeout=1m30s&cid-base=base36&offline",
        "pin/add/?arg=/ipfs/bafkqaaa/a+b%FF&arg=bafkqaaa&r=false&upgrade-cidv0-in-output=T",
    ];
    let cid: Cid = "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG".parse().unwrap();
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let (path, query) = text.split_once('?').unwrap_or((&text, ""));
        let (Some(signature), sent) = (COMMANDS.get(command_in(path).0), RpcQuery::parse(query)) else { return false };
        assert!(signature.ignored(&sent).is_none_or(|header| header.bytes().all(|byte| matches!(byte, b' '..=b'~'))));
        let Ok(query) = signature.admit(&sent) else { return false };
        assert!(query.bytes("arg").eq(sent.bytes("arg")));
        assert!(query.pairs().all(|(name, _)| name == "arg" || signature.options.iter().any(|rule| rule.name == name)));
        let Ok(base) = CidOutputFormat::of(&query) else { return false };
        assert_eq!(base.text(&cid).parse::<Cid>().unwrap().multihash(), cid.multihash());
        query.timeout().is_ok() && tree_options(&query, &AddDefaults::default(), 1 << 20).is_ok()
    });
}
