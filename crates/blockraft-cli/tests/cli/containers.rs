//! Clusters from one secret, with the commands and variables of the shipped compose file and StatefulSet.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::{fs, thread};

use blockraft_server::data_dir::{DataDir, NodeFile};
use blockraft_server::recover::data_dir_in;
use blockraft_test_inputs::sized;
use serde_json::{Value, json};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag::register_conditional_default;
use xtask::live::signal::Signal;

use crate::deployment::Deployment;
use crate::harness::{Run, SingleNode, shell};

/// Starts the containers in the given order, and puts a block.
fn formed(mut deployment: Deployment, order: [u64; 3]) -> (Deployment, String) {
    order.into_iter().for_each(|number| deployment.start(number));
    deployment.until_healthy();
    let put = deployment.put(order[0], "kept", 30);
    assert_eq!(put.code, 0, "{}", put.stderr);
    (deployment, put.text().trim().to_owned())
}

/// Checks that the containers are the given voters of one cluster, and that each has the block.
fn is_one_cluster(deployment: &Deployment, nodes: [u64; 3], cid: &str) {
    deployment.until_healthy();
    let files = [0, 1, 2].map(|number| NodeFile::read(&data_dir_in(&deployment.volume(number)).unwrap()).unwrap());
    for (number, (file, node)) in (0..).zip(files.iter().zip(nodes)) {
        assert_eq!((file.node.0, file.genesis()), (node, files[0].genesis()));
        let got = deployment.exec(number, &format!("get {cid} --node {node} --consistency linearizable"));
        assert_eq!(got.text(), "kept", "{}", got.stderr);
    }
    let members = deployment.done(0, "members list");
    let is_expected = |member: &Value| member["kind"] == "voter" && nodes.contains(&member["node"].as_u64().unwrap());
    assert!(members.len() == 3 && members.iter().all(is_expected), "{members:?}");
}

/// The arguments of the command that a waiting member names.
fn named_command(deployment: &Deployment, number: u64) -> String {
    let line = deployment.line_with(number, "waiting_for_admission");
    line.rsplit('`').nth(1).unwrap().strip_prefix("blockraft ").unwrap().to_owned()
}

fn is_formatted(deployment: &Deployment, number: u64) -> bool {
    DataDir::exists(&deployment.volume(number).join("node"))
}

#[test]
fn any_order_of_starts_gives_one_cluster() {
    // The first three orders have each member in each position.
    let orders = [[0, 2, 1], [1, 0, 2], [2, 1, 0], [0, 1, 2], [1, 2, 0], [2, 0, 1]];
    for order in orders.into_iter().take(sized(3, 6)) {
        let (deployment, cid) = formed(Deployment::compose(), order);
        is_one_cluster(&deployment, [1, 2, 3], &cid);
    }
}

#[test]
fn a_bootstrap_and_a_clean_stop_trace_no_unexpected_node_and_no_error() {
    // Under `nohup`, only a handler here gives the children the default.
    register_conditional_default(SIGHUP, Arc::new(true.into())).unwrap();
    let (mut deployment, _) = formed(Deployment::compose(), [0, 1, 2]);
    for (number, signal) in (0..).zip([Signal::Terminate, Signal::Hangup, Signal::Terminate]) {
        assert!(deployment.end_by(number, signal).success());
        let traces = deployment.traces(number);
        assert_eq!(traces.contains("received_sighup"), signal == Signal::Hangup, "{traces}");
        assert!(!traces.contains("unexpected node") && !traces.contains("ERROR"), "{traces}");
    }
}

#[test]
fn a_signal_ends_a_command_that_is_the_first_process_of_a_container() {
    let mut node = SingleNode::start();
    node.terminate();
    // Where user namespaces are forbidden, the command runs as an ordinary process.
    let script = r#"
        container="unshare --map-root-user --pid --fork"
        $container true 2> /dev/null || container=
        BLOCKRAFT_UNKNOWN=1 $container sh -c 'read pid rest < /proc/self/stat; echo $pid >&2; exec blockraft status --wait 60'
        exit $?
    "#;
    for signal in [SIGINT, SIGTERM] {
        let mut process = shell(node.dir()).args(["-c", script]).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stderr.take().unwrap()).lines().map(Result::unwrap);
        let pid = lines.next().unwrap();
        // The program warns of the variable after it has installed its handlers.
        assert!(lines.next().unwrap().contains("BLOCKRAFT_UNKNOWN"));
        assert!(Command::new("kill").args([format!("-{signal}"), pid]).status().unwrap().success());
        assert_eq!(process.wait().unwrap().code(), Some(128 + signal));
    }
}

#[test]
fn the_same_commands_restart_the_cluster() {
    for deployment in [Deployment::compose(), Deployment::kubernetes(), Deployment::hosts()] {
        let (mut deployment, cid) = formed(deployment, [0, 1, 2]);
        (0..3).for_each(|number| deployment.kill(number));
        (0..3).rev().for_each(|number| deployment.start(number));
        is_one_cluster(&deployment, [1, 2, 3], &cid);
    }
}

#[test]
fn each_wiped_member_is_replaced_by_the_command_that_it_names() {
    let (mut deployment, cid) = formed(Deployment::compose(), [0, 1, 2]);
    for number in 0..3 {
        deployment.wipe(number);
        deployment.start(number);
        let command = named_command(&deployment, number);
        assert!(!is_formatted(&deployment, number));
        assert_eq!(
            deployment.done(number, &command),
            [json!({ "node": number + 4, "replaced": [number + 1], "votes": true })]
        );
        assert_eq!(deployment.done(number, &command), [json!({ "node": number + 4, "replaced": [], "votes": true })]);
    }
    (0..3).for_each(|number| deployment.kill(number));
    (0..3).for_each(|number| deployment.start(number));
    is_one_cluster(&deployment, [4, 5, 6], &cid);
}

#[test]
fn the_manual_replaces_a_lost_host_without_stopping_writes() {
    let (mut deployment, cid) = formed(Deployment::hosts(), [0, 1, 2]);
    let write = |deployment: &Deployment, number, text: &str| {
        let put = deployment.put(number, text, 30);
        assert_eq!(put.code, 0, "{text}: {}", put.stderr);
    };
    let address = deployment.lose_host(2);
    deployment.start(2);
    let advice = deployment.line_with(2, "waiting_for_admission");
    assert!(advice.contains("members remove 3") && advice.contains(&format!("members admit {address}")), "{advice}");

    let page = include_str!("../../../../docs/operate/members.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Replace a lost host")).unwrap();
    let commands = section.lines().filter_map(|line| line.trim().strip_prefix("db-1$ blockraft "));
    let commands: Vec<&str> = commands.filter(|command| command.starts_with("members ")).collect();
    assert_eq!(commands.len(), 2, "{commands:?}");
    thread::scope(|scope| {
        let steps = scope.spawn(|| {
            for command in commands {
                deployment.done(0, &command.replace("db-4.example:4001", &address));
            }
        });
        for count in 0.. {
            write(&deployment, 1, &format!("during the change {count}"));
            if steps.is_finished() {
                break;
            }
        }
    });
    for number in 0..2 {
        deployment.done(2, &format!("members can-stop {} --wait 60", number + 1));
        deployment.kill(number);
        write(&deployment, 2, &format!("during restart {number}"));
        deployment.start(number);
    }
    is_one_cluster(&deployment, [1, 2, 4], &cid);
}

#[test]
fn two_wiped_members_of_three_acknowledge_no_write_until_a_forced_recovery() {
    let (mut deployment, cid) = formed(Deployment::compose(), [0, 1, 2]);
    is_one_cluster(&deployment, [1, 2, 3], &cid);
    deployment.kill(2);
    (0..2).for_each(|number| deployment.wipe(number));
    (0..2).for_each(|number| deployment.start(number));
    assert!(deployment.line_with(0, "waiting_for_members").contains("node-3"));
    assert_ne!(deployment.put(2, "lost", 3).code, 0);

    deployment.start(2);
    assert!(deployment.line_with(0, "2 of 3 voters have empty volumes").contains("blockraft recover"));
    assert_ne!(deployment.exec(0, &(named_command(&deployment, 0) + " --timeout 3")).code, 0);
    assert_ne!(deployment.put(0, "lost", 3).code, 0);
    assert!(!is_formatted(&deployment, 0) && !is_formatted(&deployment, 1));

    deployment.kill(2);
    let Run { code, stderr, .. } = deployment.exec(2, "recover --data volume-2/node --lost 1,2 --accept-data-loss");
    assert!(code == 0 && stderr.contains("members admit") && !stderr.contains("invite"), "{stderr}");
    deployment.start(2);
    for number in 0..2 {
        deployment.done(number, &named_command(&deployment, number));
    }
    is_one_cluster(&deployment, [4, 5, 3], &cid);
}

#[test]
fn a_name_follows_a_replacement_and_stands_for_a_member_that_is_down() {
    let (mut deployment, cid) = formed(Deployment::compose(), [0, 1, 2]);
    deployment.wipe(1);
    deployment.start(1);
    assert_eq!(deployment.done(0, "members admit Node-2")[0]["node"], 4);
    is_one_cluster(&deployment, [1, 4, 3], &cid);
    assert_eq!(deployment.done(0, "members can-stop node-2 --wait 60 --node NODE-3")[0]["node"], 4);

    (1..3).for_each(|number| deployment.kill(number));
    for command in ["status", "members list"] {
        let members = deployment.done(0, command);
        assert!(members.iter().any(|member| member["node"] == 4 && member["name"] == "node-2"), "{members:?}");
        let shown = deployment.exec(0, command);
        assert!(shown.text().lines().any(|line| line.starts_with("4 ") && line.contains(" node-2")), "{command}");
    }

    deployment.kill(0);
    let recover = |lost: &str| format!("recover --data volume-0 --lost {lost} --accept-data-loss");
    let refused = deployment.exec(0, &recover("node-2,node-4"));
    assert!(refused.code == 2 && refused.stderr.contains("node-2 is node 4"), "{}", refused.stderr);
    assert_eq!(deployment.done(0, &recover("node-2,3"))[0]["outcome"], "recovered");
    // As if the recovery had been interrupted before its last step.
    let fence = data_dir_in(&deployment.volume(0)).unwrap().join("fenced");
    fs::write(&fence, "v1 reported by node 4\n").unwrap();
    assert_eq!(deployment.done(0, &recover("node-2,3"))[0]["outcome"], "already so");
    assert!(!fence.exists());
    assert_ne!(deployment.exec(0, &recover("node-1")).code, 0);
}

#[test]
fn a_name_that_the_lists_give_to_two_members_is_refused() {
    let (mut deployment, _) = formed(Deployment::compose(), [0, 1, 2]);
    deployment.kill(0);
    // With its last plan, the member would take the list for a change of addresses.
    fs::remove_file(deployment.volume(0).join("plan.toml")).unwrap();
    deployment.set(0, "BLOCKRAFT_MEMBERS", "node-1=node-1:4001,node-2=node-3:4001,node-3=node-2:4001");
    deployment.start(0);
    deployment.until_healthy();
    for command in ["members remove node-2", "members admit node-2"] {
        let refused = deployment.exec(1, command);
        assert!(refused.code == 2 && refused.stderr.contains("is ambiguous"), "{}", refused.stderr);
    }
    let names: Value = deployment.done(1, "members list").iter().map(|member| member["name"].clone()).collect();
    assert_eq!(names, json!(["node-1", null, null]));
    deployment.done(1, "members remove node-1");
}

#[test]
fn the_manual_leads_from_a_backup_to_three_members() {
    let (mut deployment, cid) = formed(Deployment::compose(), [0, 1, 2]);
    let identity = |deployment: &Deployment| NodeFile::read(&data_dir_in(&deployment.volume(0)).unwrap()).unwrap();
    let before = identity(&deployment).cluster;
    let page = include_str!("../../../../docs/setup/containers.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Back up and restore")).unwrap();
    let section = section.replace("\\\n    ", "");
    let lines = section.lines().filter(|line| line.starts_with("$ docker compose "));
    for line in lines.flat_map(|line| line.trim_start_matches("$ ").split(" && ")) {
        match line.trim_start_matches("docker compose ") {
            // Only the user of a container needs this.
            "chmod 644 secrets/new" => {}
            "mv secrets/new secrets/cluster" => fs::rename(deployment.path("new"), deployment.path("secret")).unwrap(),
            "down --volumes" => (0..3).for_each(|number| deployment.wipe(number)),
            "up --detach" => (0..3).for_each(|number| deployment.start(number)),
            _ => {
                let command = line.split_once(" node-1 ").unwrap().1.trim_start_matches("blockraft ");
                let command = command.replace("/data", "volume-0").replace("/backups", "backups").replace("/key/", "");
                let redirected = command.strip_suffix(" > secrets/new");
                let run = deployment.exec(0, redirected.unwrap_or(&command));
                assert_eq!(run.code, 0, "{line}: {}", run.stderr);
                if redirected.is_some() {
                    fs::write(deployment.path("new"), run.stdout).unwrap();
                }
            }
        }
    }
    assert_ne!(identity(&deployment).cluster, before);
    deployment.kill(0);
    deployment.start(0);
    is_one_cluster(&deployment, [1, 2, 3], &cid);
}

#[test]
fn the_default_directory_of_the_image_points_to_a_node_that_was_restored_into_the_volume() {
    let node = SingleNode::start();
    let serve = || node.run(&["serve", "--data", "volume/node"]).stderr;
    assert!(serve().contains("--new"));
    node.done(&["backup", "create", "backups"]);
    node.done(&["backup", "restore", "backups", "--data", "volume"]);
    let said = serve();
    assert!(said.contains("`--data volume`") && !said.contains("--new"), "{said}");
}

#[test]
fn the_base_recipes_require_a_token_from_the_start() {
    for deployment in [Deployment::compose(), Deployment::kubernetes()] {
        let (deployment, _) = formed(deployment, [0, 1, 2]);
        let statuses = |token| {
            ["POST /api/v0/version", "GET /references | Host: other.example", "GET /metrics"]
                .map(|line| deployment.status_of(0, line, token))
        };
        assert_eq!(statuses(None), [401; 3]);
        let added = deployment.exec(0, "token add ci --scope read");
        assert_eq!(statuses(Some(added.text().trim())), [200; 3]);
    }
}

#[test]
fn with_tls_the_health_checks_pass_and_no_member_is_open() {
    for (deployment, serve) in
        [(Deployment::compose_with_tls(), "serve --name node-1"), (Deployment::kubernetes_with_tls(), "serve")]
    {
        let (mut deployment, _) = formed(deployment, [0, 1, 2]);
        let added = deployment.exec(0, "token add ci --scope read --node 1");
        let ask = |number, token| deployment.status_of(number, "POST /api/v0/version", token);
        assert_eq!([0, 1, 2].map(|number| ask(number, None)), [401; 3]);
        assert_eq!(ask(0, Some(added.text().trim())), 200);

        deployment.set(0, "BLOCKRAFT_HTTP_INSECURE", "true");
        let refused = deployment.exec(0, serve);
        assert!(refused.code != 0 && refused.stderr.contains("disables the tokens"), "{}", refused.stderr);
    }
}

#[test]
fn an_empty_member_with_the_name_of_a_running_one_replaces_nobody() {
    let (mut deployment, _) = formed(Deployment::compose(), [0, 1, 2]);
    let address = deployment.start_namesake(2);
    let refused = deployment.exec(0, &format!("members admit {address}"));
    assert!(refused.code == 1 && refused.stderr.contains("check its name"), "{}", refused.stderr);
    let members = deployment.done(0, "members list");
    assert_eq!(members.iter().map(|member| member["node"].as_u64().unwrap()).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn a_new_member_keeps_the_peer_key_and_the_settings_in_its_data_directory() {
    let mut deployment = Deployment::compose();
    let files = ["swarm/keys/self", "blockraft.toml"].map(|name| deployment.volume(0).join("node").join(name));
    fs::create_dir_all(files[0].parent().unwrap()).unwrap();
    for file in &files {
        fs::write(file, "# kept").unwrap();
    }
    (0..3).for_each(|number| deployment.start(number));
    deployment.until_healthy();
    assert_eq!(files.map(|file| fs::read_to_string(file).unwrap()), ["# kept"; 2]);
}
