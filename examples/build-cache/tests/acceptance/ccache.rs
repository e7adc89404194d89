//! Compiles the C files of the crate `ring` with ccache, while the leader is killed.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::{env, fs, thread};

use serde_json::Value;
use xtask::process::capture;

use crate::group::{Group, TIMEOUT};

#[test]
fn every_result_is_a_remote_hit_after_the_leader_is_killed() {
    capture(Command::new("ccache").arg("--version")).expect("this test needs ccache: apt-get install ccache");
    let root = ring_directory();
    let sources = c_files(&root.join("crypto"));
    assert!(sources.len() >= 4 * JOBS, "{sources:?}");
    let group = Group::start(100);
    let leader = group.leader();
    let [writer, reader] = [1, 2].map(|offset| group.addresses[(leader + offset) % 3]);

    let first = thread::scope(|scope| {
        // A job waits here after each file, so that most files are left when the leader dies.
        let (progress, finished) = mpsc::sync_channel(0);
        let jobs = Vec::from_iter(sources.chunks(sources.len().div_ceil(JOBS)).map(|part| {
            let progress = progress.clone();
            let root = &root;
            let results = part.iter().map(move |source| compile(root, source, "-O1", writer));
            scope.spawn(move || Vec::from_iter(results.inspect(|_| progress.send(()).unwrap())))
        }));
        drop(progress);
        for _ in 0..JOBS {
            finished.recv_timeout(TIMEOUT).unwrap();
        }
        group.kill(leader);
        let later = finished.iter().count();
        println!("{later} of {} compilations were reported after the leader was killed", sources.len());
        Vec::from_iter(jobs.into_iter().flat_map(|job| job.join().unwrap()))
    });

    for (source, first) in sources.iter().zip(first) {
        assert!(first.counts("cache_miss") && !first.is_remote_hit(), "{source:?}: {}", first.counters);
        let second = compile(&root, source, "-O1", reader);
        assert!(second.is_remote_hit(), "{source:?}: {}", second.counters);
        assert!(second.object == first.object, "{source:?}");
    }
    println!("all {} results were remote hits, with identical object files", sources.len());

    // The negative control: nobody has stored this result. It also shows that writes work without the old leader.
    assert!(!compile(&root, &sources[0], "-O0", reader).is_remote_hit());
    assert!(compile(&root, &sources[0], "-O0", writer).is_remote_hit());
}

struct Compilation {
    object: Vec<u8>,
    /// The names of ccache's counters that this compilation has raised.
    counters: String,
}

impl Compilation {
    fn counts(&self, counter: &str) -> bool {
        self.counters.lines().any(|line| line == counter)
    }

    fn is_remote_hit(&self) -> bool {
        self.counts("remote_storage_hit") && !self.counts("cache_miss")
    }
}

/// Runs ccache with an empty local cache. ccache only counts the errors of a remote cache, so this fails at them.
fn compile(root: &Path, source: &Path, level: &str, member: SocketAddr) -> Compilation {
    let directory = tempfile::tempdir().unwrap();
    // These are the longest timeouts that ccache accepts.
    let storage = format!("http://{member}|layout=bazel|connect-timeout=60000|operation-timeout=60000");
    let mut ccache = Command::new("ccache");
    ccache.current_dir(root).env_clear().env("PATH", env::var_os("PATH").unwrap());
    ccache.env("CCACHE_DIR", directory.path().join("local")).env("CCACHE_REMOTE_STORAGE", storage);
    ccache.env("CCACHE_STATSLOG", directory.path().join("counters"));
    ccache.args(["cc", level, "-Iinclude", "-Ipregenerated", "-c"]).arg(source);
    capture(ccache.arg("-o").arg(directory.path().join("object.o"))).unwrap();
    let compilation = Compilation {
        object: fs::read(directory.path().join("object.o")).unwrap(),
        counters: fs::read_to_string(directory.path().join("counters")).unwrap(),
    };
    let has_failed = compilation.counts("remote_storage_error") || compilation.counts("remote_storage_timeout");
    assert!(!has_failed, "{source:?}: {}", compilation.counters);
    compilation
}

/// Cargo has these sources, because the cache depends on that crate.
fn ring_directory() -> PathBuf {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"]);
    let metadata: Value = serde_json::from_str(&capture(&mut cargo).unwrap()).unwrap();
    let ring = metadata["packages"].as_array().unwrap().iter().find(|package| package["name"] == "ring").unwrap();
    Path::new(ring["manifest_path"].as_str().unwrap()).parent().unwrap().to_owned()
}

/// Leaves out the files for one kind of processor.
fn c_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() {
            files.extend(c_files(&entry.path()));
        } else if name.ends_with(".c") && !["_adx", "_arm", "_intel"].iter().any(|part| name.contains(part)) {
            files.push(entry.path());
        }
    }
    files.sort();
    files
}

const JOBS: usize = 3;
