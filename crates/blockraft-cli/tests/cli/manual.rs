//! The commands of the manual for operators, run as they stand there.
//!
//! Only addresses are replaced by free ones, since tests run side by side.

use std::fs;
use std::path::Path;

use blockraft_blocks::{Block, Codec, HashCode};
use multibase::Base;

use crate::dev::free_ports;
use crate::harness::{SingleNode, shell};
use crate::migration::serve_rpc;
use crate::trio::free_addresses;

/// The shell commands of a page, from the first fence with `blockraft` commands.
fn commands(page: &str) -> Vec<String> {
    fences(page, "sh").into_iter().filter(|fence| fence.lines().any(|line| line.starts_with("blockraft "))).collect()
}

/// The contents of a page's fences in one language.
fn fences(page: &str, language: &str) -> Vec<String> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page)).unwrap();
    let start = format!("\n```{language}\n");
    text.split(start.as_str()).skip(1).filter_map(|rest| rest.split("\n```").next()).map(str::to_owned).collect()
}

/// Runs a script that stops at the first failed command, and its nodes with it.
fn run(script: &str) {
    run_at_home(tempfile::tempdir().unwrap().path(), script);
}

/// Runs a script in `dir`, which is also its home directory.
fn run_at_home(dir: &Path, script: &str) {
    // With job control, each node is a job, as in a terminal.
    let script = format!("set -emo pipefail\ntrap 'kill $(jobs -p) 2> jobs || true' EXIT\n{script}\n");
    let ran = shell(dir).arg("-xc").arg(script).output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr);
    let last: Vec<&str> = said.lines().rev().take(30).collect();
    assert!(ran.status.success(), "{}: {}", ran.status, last.into_iter().rev().collect::<Vec<_>>().join("\n"));
}

#[test]
fn the_single_node_of_the_manual_works() {
    let fences = fences("docs/setup/install.md", "console");
    let fence = fences.iter().find(|fence| fence.starts_with("$ blockraft serve --data single ")).unwrap();
    let fence = fence.lines().filter_map(|line| line.strip_prefix("$ ")).collect::<Vec<_>>().join("\n");
    let script = fence.replace("blockraft serve ", &format!("blockraft serve --listen {} ", free_addresses(1)[0]));
    run(&script);
}

#[test]
fn the_manual_for_operators_works_from_start_to_end() {
    // Every page of the index continues on the cluster that the first one starts.
    let index = include_str!("../../../../docs/README.md");
    let pages = index.lines().filter_map(|item| item.strip_prefix("- [")?.split_once("](")?.1.split(')').next());
    let fences = pages.flat_map(|page| commands(&format!("docs/{page}"))).collect::<Vec<_>>();
    assert!(fences.len() > 10, "{} fences", fences.len());
    let script = fences.join("\n");
    assert!(!script.contains("127.0.0.1:"), "the manual names an address that this test doesn't replace");
    let addresses = free_addresses(3).join(" --address ");
    let port = free_ports();
    let init = format!("blockraft init --http --address {addresses} --api-port {port} --gateway-port {}\n", port + 3);
    assert!(script.starts_with("blockraft init --http\n"), "the manual begins with a cluster on one machine");
    run(&script.replacen("blockraft init --http\n", &init, 1));
}

#[test]
fn the_commands_for_certificates_work_in_a_cluster_with_a_secret() {
    let page = include_str!("../../../../docs/operate/security.md").split_once("\n## Certificates\n").unwrap().1;
    let lines = page.lines().map(str::trim_start);
    let typed: Vec<_> = lines.filter_map(|line| line.strip_prefix("$ ").or_else(|| line.strip_prefix("# "))).collect();
    assert!(typed.len() > 10, "{typed:?}");
    let typed = typed.join("\n").replace("/var/lib/blockraft", "volume");
    let address = free_addresses(1).remove(0);
    // The functions stand in for the commands that need root.
    run(&format!(
        "start() {{
             blockraft serve --data volume --secret-file secret --name db-1 --members db-1={address} & node=$!
             blockraft status --wait 60
         }}
         install() {{ mv new.secret secret; }}
         systemctl() {{ kill $node; wait $node; start; }}
         export BLOCKRAFT_CLIENT=volume/client
         blockraft secret --out secret
         start
         {typed}
         blockraft status --client reports"
    ));
}

#[test]
fn the_commands_that_take_data_from_kubo_work() {
    let exports =
        fences("docs/use/tenants.md", "console").into_iter().filter(|fence| fence.contains("ipfs dag export"));
    let fences = fences("docs/use/kubo.md", "console").into_iter().chain(exports).collect::<Vec<_>>();
    let typed = fences.iter().flat_map(|fence| fence.lines()).filter_map(|line| line.strip_prefix("$ "));
    let script = typed.filter(|line| line.contains("blockraft ")).collect::<Vec<_>>().join("\n");
    assert_eq!(script.matches("://").count(), script.matches(KUBO).count(), "an unknown address in {script}");

    // Another node stands in for Kubo. Each command is the only way for one block.
    let (kubo, address) = serve_rpc();
    let node = SingleNode::start();
    let pinned = kubo.put(b"pinned");
    let exported = kubo.put(b"exported");
    assert_eq!(kubo.run(&["pin", "add", &pinned]).code, 0);
    fs::write(node.dir().join(format!("dag-export-{exported}")), kubo.run(&["export", &exported]).stdout).unwrap();
    let on_disk = Block::hash(HashCode::Sha2_256, "on the disk");
    let name = Base::Base32Upper.encode(on_disk.multihash().as_bytes());
    let blocks = node.dir().join(".ipfs/blocks");
    let shard = blocks.join(&name[name.len() - 3..name.len() - 1]);
    fs::create_dir_all(&shard).unwrap();
    fs::write(shard.join(format!("{name}.data")), on_disk.bytes()).unwrap();
    fs::write(blocks.join("SHARDING"), "/repo/flatfs/shard/v1/next-to-last/2\n").unwrap();

    let ipfs = r#"ipfs() { cat "$1-$2-$3"; }"#;
    run_at_home(node.dir(), &format!("{ipfs}\ncid={exported}\n{}", script.replace(KUBO, &address)));
    let found = node.run(&["has", &pinned, &exported, &on_disk.cid(Codec::RAW).to_string()]);
    assert_eq!(found.code, 0, "{}", found.text());
    let pins = node.done(&["pin", "ls", "--long"]);
    let others = pins.iter().filter(|pin| pin["name"] != "kubo-repository");
    let roots = Vec::from_iter(others.map(|pin| pin["cid"].as_str().unwrap()));
    assert!(pins.len() == 2 && roots == [pinned.as_str()], "{pins:?}");
}

#[test]
fn the_replacements_for_ipfs_cluster_ctl_work() {
    let table = include_str!("../../../../docs/use/kubo.md").split_once("\n| `ipfs-cluster-ctl` |").unwrap().1;
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let rows: Vec<Vec<&str>> =
        rows.map(|row| row.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect()).collect();
    assert!(rows.len() > 10, "{rows:?}");
    for column in [2, 3] {
        let (node, api) = serve_rpc();
        let [cid, block, archived] = ["content", "block", "archived"].map(|text| node.put(text.as_bytes()));
        fs::write(node.dir().join("report.pdf"), "report").unwrap();
        fs::write(node.dir().join("site.car"), node.run(&["export", &archived]).stdout).unwrap();
        let pins = || node.done(&["pin", "ls", "--long"]);
        for (theirs, ours) in rows.iter().map(|row| (row[1], row[column])).filter(|(_, ours)| !ours.is_empty()) {
            let before = pins().len();
            let variables = [("API", &api), ("CID", &cid), ("BLOCK", &block)];
            let ran = shell(node.dir()).envs(variables).args(["-uc", ours]).output().unwrap();
            assert!(ran.status.success(), "{ours}: {ran:?}");
            let has_effect = match theirs.split(' ').collect::<Vec<_>>()[..] {
                ["pin", "add", "--expire-in", ..] => pins().iter().any(|pin| pin["expires"].is_u64()),
                ["pin", "add", "--mode", ..] => pins().iter().any(|pin| pin["type"] == "direct"),
                ["add", ..] | ["pin", "add", ..] => pins().len() == before + 1,
                ["pin", "ls", ..] | ["status"] | ["status", "$CID"] => {
                    String::from_utf8_lossy(&ran.stdout).contains(&cid)
                }
                ["pin", "rm", ..] => pins().iter().all(|pin| pin["cid"] != cid),
                _ => pins().len() == before,
            };
            assert!(has_effect, "{ours}: {ran:?}");
        }
    }
}

/// The address of Kubo in the manual.
const KUBO: &str = "http://127.0.0.1:5001";
