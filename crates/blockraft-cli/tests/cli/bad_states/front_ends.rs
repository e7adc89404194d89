//! Reads the verdict from every front end, and compares.

use serde_json::Value;
use xtask::live::wait;

use super::cluster::{BLOCK, Cluster};
use crate::harness::{TEST_TIMEOUT, wait_until};

/// What the front ends must report in a bad state.
pub(super) struct Expected {
    pub(super) verdict: &'static str,
    pub(super) tolerates: u64,
    /// The beginning of the most urgent problem.
    pub(super) problem: &'static str,
    /// The running machines that fail `/ready`.
    pub(super) unready: &'static [u64],
}

/// A verdict as a front end shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) state: String,
    pub(super) next_step: Option<String>,
    tolerates: u64,
    detail: String,
}

impl Expected {
    pub(super) fn matches(&self, verdict: &Verdict) -> bool {
        (verdict.state.as_str(), verdict.tolerates) == (self.verdict, self.tolerates)
            && verdict.detail.starts_with(self.problem)
    }
}

impl Verdict {
    fn of(object: &Value, detail: &str) -> Option<Self> {
        Some(Self {
            state: object["verdict"].as_str()?.to_owned(),
            next_step: object["next_step"].as_str().map(without_names),
            tolerates: object["tolerates"].as_u64()?,
            detail: without_causes(object[detail].as_str()?),
        })
    }

    /// Removed nodes are a cluster of their own, with the same problems and the same step, but without a quorum.
    fn of_removed_nodes(&self) -> Self {
        let sentences: Vec<&str> = self.detail.split(". ").filter(|it| !it.contains("still has a quorum")).collect();
        Self { state: "no quorum".to_owned(), detail: sentences.join(". "), ..self.clone() }
    }

    fn first_problem(&self) -> &str {
        self.detail.split([';', '.']).next().unwrap()
    }
}

/// Waits until all front ends show the same verdict, and it is a wanted one. Nodes take seconds to notice a change.
pub(super) fn agreed_verdict(cluster: &Cluster, is_wanted: impl Fn(&Verdict) -> bool) -> Verdict {
    let mut objection = String::new();
    let agreed = wait::until(TEST_TIMEOUT * 2, || compare(cluster, &is_wanted).map_err(|error| objection = error).ok());
    agreed.unwrap_or_else(|| panic!("{objection}"))
}

/// Asks the nodes first, since starting the program costs far more.
fn compare(cluster: &Cluster, is_wanted: impl Fn(&Verdict) -> bool) -> Result<Verdict, String> {
    let verdict = console(cluster, 1)?;
    require(is_wanted(&verdict), || format!("unwanted: {verdict:?}"))?;
    for machine in cluster.running.iter().copied().filter(|machine| is_member(cluster, *machine)) {
        let verdict = if cluster.removed.contains(&machine) { verdict.of_removed_nodes() } else { verdict.clone() };
        same(&verdict, &console(cluster, machine)?, &format!("the console of machine {machine}"))?;
        let metrics = cluster.http(machine).request("GET /metrics", None);
        let samples: Vec<&str> =
            metrics.text().lines().filter(|line| METRICS.iter().any(|it| line.starts_with(it))).collect();
        let state = |state| format!("{}{{verdict=\"{state}\"}} {}", METRICS[0], u8::from(state == verdict.state));
        let expected = STATES.map(|(name, _)| state(name)).into_iter();
        let expected: Vec<String> = expected.chain([format!("{} {}", METRICS[1], verdict.tolerates)]).collect();
        require(samples == expected, || format!("machine {machine} has {samples:?} for {verdict:?}"))?;
    }

    let code = STATES.iter().find(|(name, _)| *name == verdict.state).unwrap().1;
    let [json, text] = ["--json ", ""].map(|format| cluster.run(&format!("status {format}--check --timeout 3")));
    for object in json.objects() {
        same(&verdict, &Verdict::of(&object, "verdict_detail").ok_or_else(|| object.to_string())?, "`status --json`")?;
    }
    let line = without_causes(text.stderr.lines().next().unwrap_or_default());
    require(line == format!("{}: {}", verdict.state, verdict.detail), || format!("{line} for {verdict:?}"))?;
    require([json.code, text.code] == [code; 2], || format!("exit codes {} and {}", json.code, text.code))?;
    Ok(verdict)
}

/// Whether the machine has a node with data. A process on an empty volume serves no HTTP.
fn is_member(cluster: &Cluster, machine: u64) -> bool {
    let data = cluster.path(&cluster.data(machine));
    ["node.toml", "node/node.toml"].iter().any(|file| data.join(file).exists())
}

fn console(cluster: &Cluster, machine: u64) -> Result<Verdict, String> {
    let reply = cluster.http(machine).request("GET /overview", None);
    let overview: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
    Verdict::of(&overview["health"], "detail").ok_or_else(|| format!("machine {machine}: {}", reply.text()))
}

fn same(verdict: &Verdict, other: &Verdict, source: &str) -> Result<(), String> {
    require(verdict == other, || format!("{source} shows {other:?}, and the console of machine 1 shows {verdict:?}"))
}

fn require(holds: bool, objection: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(objection)
}

/// Shortens "db-3 (node 4)" to "node 4", as a cluster without names says it.
fn without_names(text: &str) -> String {
    let mut parts = text.split("db-");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |before, part| {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        match rest.strip_prefix(" (node ").and_then(|rest| rest.split_once(')')) {
            Some((id, after)) => format!("{before}node {}{after}", id.replace(", a learner", " (a learner)")),
            None => format!("{before}db-{part}"),
        }
    })
}

/// Removes names, and the causes in parentheses: each observer tells what it has learned itself.
fn without_causes(detail: &str) -> String {
    let mut depth = 0;
    let outside = |letter: &char| {
        let before = depth;
        depth += i32::from(*letter == '(') - i32::from(*letter == ')');
        before == 0 && depth == 0
    };
    let detail = without_names(detail);
    let text: String =
        detail.replace("(a learner)", "[a learner]").replace(" (", "(").chars().filter(outside).collect();
    text.replace("[a learner]", "(a learner)")
}

/// Checks the front ends that act on the verdict: `/ready`, `members can-stop`, and writes with their errors.
pub(super) fn assert_consequences(cluster: &Cluster, verdict: &Verdict, unready: &[u64]) {
    for machine in cluster.running.iter().filter(|machine| is_member(cluster, **machine)) {
        let status = if unready.contains(machine) { 503 } else { 200 };
        let is_right = || cluster.http(*machine).request("GET /ready", None).status == status;
        wait_until(&format!("status {status} from /ready of machine {machine}"), TEST_TIMEOUT, is_right);
    }

    if verdict.tolerates > 0 {
        cluster.done("members can-stop 1 --wait 60");
    } else if ["this cluster was replaced", "finds no good copy"].iter().any(|shared| verdict.detail.contains(shared)) {
        let allowed = cluster.done("members can-stop 1 --wait 60");
        assert!(allowed.text().contains("makes nothing worse"), "{}", allowed.text());
    } else {
        let refused = cluster.run("members can-stop 1 --wait 1 --timeout 3");
        assert!(refused.code == 1 && refused.text().starts_with("no: "), "{}{}", refused.text(), refused.stderr);
    }

    if unready.contains(&1) {
        assert_writes_explain(cluster, verdict);
    } else {
        assert_eq!(cluster.http(1).upload("block/put", verdict.detail.as_bytes()).status, 200);
    }
    if verdict.next_step.is_none() {
        assert!(cluster.done(&format!("get {}", cluster.cid)).stdout == BLOCK);
    }
}

fn assert_writes_explain(cluster: &Cluster, verdict: &Verdict) {
    let (put, reply) = std::thread::scope(|scope| {
        let http = cluster.http(1);
        let reply = scope.spawn(move || http.upload("block/put", b"refused"));
        (cluster.run("put block --timeout 3"), reply.join().unwrap())
    });
    assert!(put.code != 0 && reply.status >= 400, "{}{}", put.stderr, reply.text());
    for error in [put.stderr.as_str(), reply.text()].map(without_names) {
        assert!(error.contains(verdict.first_problem()), "{error}");
        let has_verdict = error.contains("no quorum: ") && error.contains(verdict.next_step.as_ref().unwrap());
        assert!(has_verdict || verdict.state != "no quorum", "{error}");
    }
}

/// The verdicts, with the exit codes of `status --check`.
const STATES: [(&str, i32); 3] = [("healthy", 0), ("degraded", 8), ("no quorum", 9)];

const METRICS: [&str; 2] = ["blockraft_cluster_health", "blockraft_voter_failures_tolerated"];

#[test]
fn verdicts_may_differ_only_in_their_causes() {
    let verdict = |detail: &str| {
        Verdict::of(&serde_json::json!({ "verdict": "degraded", "tolerates": 0, "detail": detail }), "detail").unwrap()
    };
    let down = verdict("node 3 does not respond.");
    assert_eq!(same(&down, &verdict("node 3 does not respond (refused (111))."), ""), Ok(()));
    assert_eq!(same(&down, &verdict("db-1 (node 3) does not respond (db-1.example is unknown)."), ""), Ok(()));
    for other in ["node 2 does not respond.", "db-3 (node 3, a learner) does not respond."] {
        assert!(same(&down, &verdict(other), "").is_err());
    }
}
