//! Reads of blocks that are only in the bucket, while the bucket works and while it fails.
//!
//! The node runs in this process, since the least `local_bytes` of the program is too much for a test.

use std::fs;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_client::{Client, ClientConfig, Consistency};
use blockraft_node::TieringPolicy;
use blockraft_server::Server;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::bucket::new_bucket;
use crate::harness::{TEST_TIMEOUT, run_in, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_of_the_bucket_reaches_every_reader_with_its_cause() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Server::builder(dir.path().join("blockraft-data")).create_if_missing();
    let server = builder.set("disk_reserve_bytes", 0).start().await.unwrap();
    let run = |arguments: &[&str]| run_in(dir.path(), arguments, b"");
    let done = |arguments: &[&str]| {
        let run = run(arguments);
        assert_eq!(run.code, 0, "{arguments:?}: {}", run.stderr);
        run
    };
    let mut content = vec![0; 1 << 20];
    StdRng::seed_from_u64(1).fill_bytes(&mut content);
    fs::write(dir.path().join("file"), &content).unwrap();
    let file = done(&["add", "--quiet", "--no-pin", "file"]).text().trim().to_owned();
    let client = Client::connect(ClientConfig::load(server.client_dir().unwrap()).unwrap()).await.unwrap();
    let cold: Vec<_> = content.chunks(10_000).map(|bytes| Block::hash(HashCode::Blake3, bytes.to_vec())).collect();
    assert!(server.node().put_many(cold.clone()).await.iter().all(Result::is_ok));
    let bucket = new_bucket(dir.path());
    done(&["bucket", "attach", &bucket]);
    done(&["bucket", "checkpoint"]);

    let mut policy = TieringPolicy::default();
    policy.local_bytes = Some(1);
    server.node().set_cold_policy(policy);
    wait_until("the eviction", TEST_TIMEOUT, || {
        let status = server.node().bucket_status();
        status.cold_bytes <= status.traffic.evicted_bytes
    });
    assert!(done(&["bucket", "status"]).text().contains(" of 1 B, 2.0 MiB evicted"));
    policy.local_bytes = Some(1 << 30);
    policy.beat = Duration::from_millis(10);
    server.node().set_cold_policy(policy);
    let local = Block::hash(HashCode::Blake3, vec![1; 10_000]);
    server.node().put(local.clone()).await.unwrap();

    let away = format!("{bucket}-away");
    fs::rename(&bucket, &away).unwrap();
    fs::write(&bucket, "").unwrap();
    let readers = [&["get", &file][..], &["cat", &file], &["export", &file], &["backup", "create", "backups"]];
    std::thread::scope(|scope| {
        for line in readers {
            let run = &run;
            let bucket = &bucket;
            scope.spawn(move || {
                let failed = run(&[line, &["--timeout", "5"]].concat());
                let (_, cause) = failed.stderr.split_once("can't be read from the bucket: ").unwrap_or_default();
                assert!(failed.code == 1 && cause.contains(bucket), "{line:?}: {}: {}", failed.code, failed.stderr);
            });
        }
    });
    done(&["has", &file]);
    wait_until("the report", TEST_TIMEOUT, || server.node().bucket_status().members[0].trouble.is_some());
    let pinned = run(&["pin", "add", &file, "--timeout", "3"]);
    assert!(pinned.code == 4 && pinned.stderr.contains(&bucket), "{}: {}", pinned.code, pinned.stderr);
    // A local block behind cold ones is served.
    let mut config = ClientConfig::load(server.client_dir().unwrap()).unwrap();
    config.options.request_time_max = Duration::from_secs(5);
    let hasty = Client::connect(config).await.unwrap();
    let names: Vec<_> = cold.iter().take(40).chain([&local]).map(|block| *block.multihash()).collect();
    let mut got = hasty.get_many(&names, Consistency::Confirmed).await;
    assert_eq!(got.pop().unwrap().unwrap(), Some(local));
    assert!(got.iter().all(|got| format!("{got:?}").contains("Bucket {")), "{got:?}");

    fs::remove_file(&bucket).unwrap();
    fs::rename(&away, &bucket).unwrap();
    assert_eq!(done(&["cat", &file]).stdout, content);
    let names: Vec<_> = cold.iter().map(|block| *block.multihash()).collect();
    let got = client.get_many(&names, Consistency::Confirmed).await;
    assert_eq!(got.into_iter().map(|got| got.unwrap().unwrap()).collect::<Vec<_>>(), cold);
    done(&["backup", "create", "backups"]);

    // The read blocks have returned to the disk, and would heal their packs.
    policy.local_bytes = Some(1);
    server.node().set_cold_policy(policy);
    wait_until("the second eviction", TEST_TIMEOUT, || server.node().bucket_status().local_bytes == Some(0));
    let packs = std::path::Path::new(&server.node().bucket_status().folder).join("packs");
    fs::read_dir(packs).unwrap().for_each(|pack| fs::remove_file(pack.unwrap().path()).unwrap());
    done(&["bucket", "purge", "--no-wait"]);
    wait_until("the mark", TEST_TIMEOUT, || server.node().bucket_status().damaged_packs > 0);
    let stored = run(&["bucket", "checkpoint"]);
    assert!(stored.code == 1 && stored.stderr.contains("needs damaged packs"), "{}", stored.stderr);
    server.shutdown().await.unwrap();
}
