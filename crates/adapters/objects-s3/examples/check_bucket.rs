//! Checks an S3 server: the conformance suite, a large object, and the messages for wrong settings.
//!
//! Usage: `check_bucket s3://bucket/empty-prefix`, with the `AWS_` variables set. Small objects stay below the prefix.
//! Append `--any-region` for a server that has no regions. `cargo xtask s3` runs this program.
#![expect(clippy::print_stdout, reason = "the program reports to its terminal")]

use std::env;
use std::error::Error;

use blockraft_objects::{ErrorKind, ObjectStore, suite};
use blockraft_objects_s3::{S3Settings, Target};
use bytes::Bytes;
use futures::TryStreamExt;
use tokio::net::TcpSocket;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (target, region): (Target, _) = match env::args().collect::<Vec<_>>().as_slice() {
        [_, target] => (target.parse()?, Some("AWS_REGION")),
        [_, target, flag] if flag == "--any-region" => (target.parse()?, None),
        _ => return Err("usage: check_bucket s3://bucket/empty-prefix [--any-region]".into()),
    };
    let settings = S3Settings::from_variables(|name| env::var(name).ok());
    let store = target.open(&settings)?;
    suite::run(&*store).await?;
    println!("ok: the conformance suite");

    let large = Bytes::from(b"0123456789".repeat(10 << 20));
    store.put("large", large.clone()).await?;
    if store.get("large", 0..large.len() as u64).await? != large {
        return Err("the large object came back changed".into());
    }
    store.delete("large").await?;
    println!("ok: an object of 100 MiB");

    for wrong in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].into_iter().chain(region) {
        let variable = |name: &str| if name == wrong { Some("mistyped".to_owned()) } else { env::var(name).ok() };
        all_fail(&*target.open(&S3Settings::from_variables(variable))?, ErrorKind::Refused, wrong).await?;
    }
    let missing: Target = format!("s3://blockraft-missing-{}/p", std::process::id()).parse()?;
    // SeaweedFS responds to a put into a missing bucket with "access denied".
    all_fail(&*missing.open(&settings)?, ErrorKind::Refused, "check the bucket's name").await?;

    // A bound socket that doesn't listen refuses connections, and keeps others from the port.
    let dead = TcpSocket::new_v4()?;
    dead.bind(([127, 0, 0, 1], 0).into())?;
    let store = target.open(&settings.endpoint(format!("http://{}", dead.local_addr()?)))?;
    all_fail(&*store, ErrorKind::Unavailable, "that the server runs").await
}

/// Expects the same failure from each kind of request.
async fn all_fail(store: &dyn ObjectStore, kind: ErrorKind, advice: &str) -> Result<(), Box<dyn Error>> {
    let secret = env::var("AWS_SECRET_ACCESS_KEY")?;
    let mut listing = store.list("");
    let (put, get, list, delete) =
        tokio::join!(store.put("x", "1".into()), store.get("x", 0..1), listing.try_next(), store.delete("x"));
    for result in [put, get.map(drop), list.map(drop), delete] {
        let error = result.err().ok_or_else(|| format!("expected an error with {advice:?}, found success"))?;
        let text = error.to_string();
        if text.contains(&secret) || text.contains("mistyped") {
            return Err(format!("the error for {advice:?} shows a secret").into());
        }
        if error.kind() != kind || !text.contains(advice) {
            return Err(format!("expected {kind:?} with {advice:?}, found {error:?}").into());
        }
        println!("ok: {text}");
    }
    Ok(())
}
