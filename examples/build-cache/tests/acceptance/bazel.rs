//! Builds a chain of actions with real Bazel, while other uploads keep the cache full.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use ring::digest::{SHA256, digest};
use tempfile::TempDir;
use xtask::live::reply::Reply;
use xtask::process::outcome;

use crate::group::{Group, TIMEOUT, cas_path};

#[test]
fn builds_succeed_through_a_full_cache() {
    let group = Group::start(4);
    let [first, second, third] = [0, 1, 2].map(|member| group.addresses[member]);
    let project = Project::new();
    assert_eq!(project.build(first, "program").hits, 0);

    // The uploads add up to twice the limit. A hit downloads only the last output, so only renewals keep the others.
    for round in 0..4 {
        let filler = upload_filler(first, round);
        assert_eq!(project.build(second, "program").hits, ACTIONS, "round {round}");
        assert_eq!(send(first, "HEAD", &filler, b""), 200);
    }
    assert_eq!(send(first, "HEAD", &cas_path(digest(&SHA256, &filler(0, 0))), b""), 404, "the cache was never full");

    // Now the last action runs, and needs the files and directories of all others.
    project.write("project/last.txt", "second\n");
    assert_eq!(project.build(third, "program").hits, ACTIONS - 1);

    // A file within an output directory is lost. Its action is a miss, and runs again.
    assert_eq!(send(first, "DELETE", &cas_path(digest(&SHA256, b"nested in s1\n")), b""), 204);
    project.write("project/last.txt", "third\n");
    assert_eq!(project.build(third, "program").hits, ACTIONS - 2);

    let log = project.build(first, "too_large").log;
    assert!(log.contains("413 Payload Too Large") && !log.contains("Broken pipe"), "{log}");
    assert_eq!(project.build(second, "program").hits, ACTIONS);
}

/// A workspace that needs no downloads: it has its own rule and platform, an empty registry and a stub of `bazel_tools`.
struct Project {
    directory: TempDir,
    bazel: PathBuf,
}

struct Build {
    hits: usize,
    log: String,
}

impl Project {
    fn new() -> Self {
        let bazel = env::var_os("TEST_BAZEL").unwrap_or_else(|| "bazel".into());
        let path = env::var_os("PATH").unwrap();
        let bazel = env::split_paths(&path).find_map(|directory| directory.join(&bazel).canonicalize().ok());
        let bazel = bazel.expect("this test needs `bazel` on the PATH, or its absolute path in TEST_BAZEL");
        let project = Self { directory: tempfile::tempdir().unwrap(), bazel };
        for (path, text) in FILES {
            project.write(path, text);
        }
        project
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.directory.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Builds as in a fresh checkout. It has no retries, which could hide a lost output.
    fn build(&self, member: SocketAddr, target: &str) -> Build {
        let root = self.directory.path().display();
        let output_base = tempfile::tempdir_in(&self.directory).unwrap();
        let mut bazel = Command::new(&self.bazel);
        bazel.current_dir(self.directory.path().join("project"));
        // With `--batch`, Bazel leaves no server running.
        bazel.args(["--batch", "--ignore_all_rc_files", "--host_jvm_args=-XX:TieredStopAtLevel=1"]);
        bazel.arg(format!("--output_user_root={root}/user"));
        bazel.arg(format!("--output_base={}", output_base.path().display()));
        bazel.args(["build", &format!("//:{target}"), &format!("--remote_cache=http://{member}/team")]);
        bazel.args(["--experimental_remote_cache_eviction_retries=0", "--repository_disable_download"]);
        bazel.arg(format!("--registry=file://{root}/registry"));
        bazel.arg(format!("--override_repository=bazel_tools={root}/tools"));
        bazel.args(["--incompatible_autoload_externally=", "--host_platform=//:here", "--platforms=//:here"]);
        bazel.args(["--spawn_strategy=local", "--noshow_progress", "--experimental_convenience_symlinks=ignore"]);
        // The helper programs of conda-forge's Bazel need its libraries.
        bazel.arg("--action_env=LD_LIBRARY_PATH");
        if let Some(prefix) = self.bazel.ancestors().nth(2).filter(|prefix| prefix.join("conda-meta").is_dir()) {
            bazel.env("LD_LIBRARY_PATH", prefix.join("lib")).env("JAVA_HOME", prefix.join("lib/jvm"));
        }
        let (status, _, log) = outcome(&mut bazel, BUILD_TIMEOUT).unwrap();
        assert!(status.success(), "{log}");
        let summary = log.lines().find(|line| line.contains(" processes: ")).expect(&log);
        println!("{summary}");
        let hits = summary.split_once(" remote cache hit").and_then(|(start, _)| start.rsplit(' ').next());
        Build { hits: hits.map_or(0, |hits| hits.parse().unwrap()), log }
    }
}

/// Uploads 2 MB, and returns the path of the last blob.
fn upload_filler(member: SocketAddr, round: u8) -> String {
    let mut path = String::new();
    for index in 0..4 {
        let blob = filler(round, index);
        path = cas_path(digest(&SHA256, &blob));
        assert_eq!(send(member, "PUT", &path, &blob), 200);
    }
    path
}

fn filler(round: u8, index: u8) -> Vec<u8> {
    [round, index].repeat(250_000)
}

fn send(member: SocketAddr, method: &str, path: &str, body: &[u8]) -> u16 {
    Reply::send(member, &format!("{method} {path}"), body, TIMEOUT).unwrap().status
}

const ACTIONS: usize = 5;
const BUILD_TIMEOUT: Duration = Duration::from_secs(600);

const FILES: [(&str, &str); 8] = [
    ("registry/bazel_registry.json", "{}"),
    ("tools/MODULE.bazel", r#"module(name = "bazel_tools")"#),
    ("tools/WORKSPACE", ""),
    ("tools/tools/BUILD", r#"platform(name = "host_platform", visibility = ["//visibility:public"])"#),
    ("project/MODULE.bazel", ""),
    ("project/last.txt", "first\n"),
    ("project/rules.bzl", RULES),
    ("project/BUILD", TARGETS),
];

/// Each action reads all its inputs. It writes a file, a directory with an empty and a nested file, stdout and stderr.
const RULES: &str = r#"
SCRIPT = """
set -e
name=$1 lines=$2 file=$3 directory=$4
shift 4
{ echo $name; find -L /dev/null "$@" -type f | sort | xargs cat; seq $lines; } > $file
mkdir -p $directory/child
: > $directory/empty
echo top of $name > $directory/top
echo nested in $name > $directory/child/nested
echo stdout of $name
echo stderr of $name >&2
"""

def _step(ctx):
    name = ctx.label.name
    outputs = [ctx.actions.declare_file(name + ".out"), ctx.actions.declare_directory(name + ".dir")]
    paths = [file.path for file in outputs + ctx.files.srcs]
    arguments = ["-c", SCRIPT, "step", name, str(ctx.attr.lines)] + paths
    ctx.actions.run(executable = "/bin/sh", arguments = arguments, inputs = ctx.files.srcs, outputs = outputs,
                    use_default_shell_env = True)
    return DefaultInfo(files = depset(outputs))

step = rule(_step, attrs = {"srcs": attr.label_list(allow_files = True), "lines": attr.int(default = 5000)})
"#;

const TARGETS: &str = r#"
load(":rules.bzl", "step")
platform(name = "here")
[step(name = "s%d" % n, srcs = ["s%d" % (n - 1)] if n else []) for n in range(4)]
step(name = "program", srcs = ["s0", "s1", "s2", "s3", "last.txt"])
step(name = "too_large", lines = 4000000)
"#;
