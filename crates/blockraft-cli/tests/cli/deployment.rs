//! Runs the containers of the files in `deploy` as processes: directories stand for mounts, and loopback ports for
//! hosts.

use std::fs;
use std::ops::{Deref, DerefMut};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::pki_types::CertificateDer;
use serde_json::Value;
use yaml_rust2::{Yaml, YamlLoader};

use crate::harness::{Fixture, Run, TEST_TIMEOUT, program, wait_until};
use crate::http_client::HttpClient;
use crate::https;
use crate::trio::free_addresses;

/// A container as its file describes it.
#[derive(Clone)]
struct Container {
    /// The host name in the network of the containers.
    host: String,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    volume: String,
    secret: String,
    /// The paths of the health checks.
    probes: Vec<String>,
}

/// Containers, numbered from 0. Their processes are killed when the value is dropped.
pub(crate) struct Deployment {
    fixture: Fixture,
    containers: Vec<Container>,
    addresses: Vec<String>,
    /// The certificate for HTTPS.
    certificate: Option<CertificateDer<'static>>,
}

impl Deployment {
    pub(crate) fn compose() -> Self {
        let file = load("compose.yaml");
        let container = |(name, service): (&Yaml, &Yaml)| {
            let field = |key: &str| if service[key].is_badvalue() { &service["<<"][key] } else { &service[key] };
            let check = texts(&field("healthcheck")["test"]).pop().unwrap();
            Container {
                host: text(name),
                arguments: texts(field("command")),
                variables: variables(field("environment")),
                volume: text(&field("volumes")[0]).split_once(':').unwrap().1.to_owned(),
                secret: format!("/run/secrets/{}", text(&field("secrets")[0])),
                probes: vec![check.split_once(":5001").unwrap().1.to_owned()],
            }
        };
        Self::of(file[0]["services"].as_hash().unwrap().iter().map(container).collect())
    }

    pub(crate) fn kubernetes() -> Self {
        let set = load("kubernetes.yaml").remove(0);
        let template = &set["spec"]["template"]["spec"]["containers"][0];
        let container = |ordinal| {
            let pod = format!("{}-{ordinal}", text(&set["metadata"]["name"]));
            let variable = |entry: &Yaml| match entry["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => (text(&entry["name"]), pod.clone()),
                _ => (text(&entry["name"]), text(&entry["value"])),
            };
            Container {
                host: format!("{pod}.{}", text(&set["spec"]["serviceName"])),
                arguments: texts(&template["args"]),
                variables: template["env"].as_vec().unwrap().iter().map(variable).collect(),
                volume: text(&template["volumeMounts"][0]["mountPath"]),
                secret: text(&template["volumeMounts"][1]["mountPath"]) + "/cluster",
                probes: PROBES.map(|probe| text(&template[probe]["httpGet"]["path"])).into(),
            }
        };
        Self::of((0..set["spec"]["replicas"].as_i64().unwrap()).map(container).collect())
    }

    /// Three hosts with the systemd unit's command and the manual's configuration.
    pub(crate) fn hosts() -> Self {
        let page = include_str!("../../../../docs/setup/hosts.md");
        let unit = include_str!("../../../../deploy/blockraft.service");
        let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/blockraft ")).unwrap();
        let assignments = page.lines().filter_map(|line| {
            line.starts_with("BLOCKRAFT_").then_some(line).or_else(|| line.strip_prefix("$ export "))
        });
        let variables: Vec<_> = assignments.map(|line| line.split_once('=').unwrap()).collect();
        let host = |name: &'static str| {
            let own = [
                ("BLOCKRAFT_NAME", name),
                ("BLOCKRAFT_HTTP_API", "127.0.0.1:0"),
                ("BLOCKRAFT_HTTP_GATEWAY", "127.0.0.1:0"),
            ];
            Container {
                host: format!("{name}.example"),
                arguments: command.split(' ').map(str::to_owned).collect(),
                variables: variables
                    .iter()
                    .copied()
                    .chain(own)
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .collect(),
                volume: "/var/lib/blockraft".to_owned(),
                secret: "/etc/blockraft/cluster.secret".to_owned(),
                probes: vec!["/ready".to_owned()],
            }
        };
        let deployment = Self::of(["db-1", "db-2", "db-3"].map(host).into());
        fs::create_dir(deployment.path("etc")).unwrap();
        fs::write(deployment.path("etc/blockraft.toml"), "").unwrap();
        deployment
    }

    pub(crate) fn compose_with_tls() -> Self {
        let mut deployment = Self::compose();
        let file = load("compose.tls.yaml");
        for container in &mut deployment.containers {
            let service = &file[0]["services"][container.host.as_str()];
            let mount = text(&service["<<"]["volumes"][0]).split(':').nth(1).unwrap().to_owned();
            for (name, value) in variables(&service["environment"]) {
                container.variables.push((name, value.replacen(&mount, "tls", 1)));
            }
            let check = texts(&service["<<"]["healthcheck"]["test"]).pop().unwrap();
            container.probes = vec![check.strip_prefix("https://127.0.0.1:5001").unwrap().to_owned()];
        }
        deployment.with_certificate([0o755, 0o600])
    }

    pub(crate) fn kubernetes_with_tls() -> Self {
        let patch = YamlLoader::load_from_str(&text(&load("kustomization.yaml")[0]["patches"][0]["patch"])).unwrap();
        let mut deployment = Self::kubernetes();
        let pod = &patch[0]["spec"]["template"]["spec"];
        let template = &pod["containers"][0];
        let mount = text(&template["volumeMounts"][0]["mountPath"]);
        for container in &mut deployment.containers {
            for entry in template["env"].as_vec().unwrap() {
                container.variables.push((text(&entry["name"]), text(&entry["value"]).replacen(&mount, "tls", 1)));
            }
        }
        assert_eq!(PROBES.map(|probe| text(&template[probe]["httpGet"]["scheme"])), ["HTTPS"; 3]);
        let mode = pod["volumes"][0]["secret"]["defaultMode"].as_i64().unwrap();
        // With `fsGroup`, files inherit the group of the mounted directory.
        deployment.with_certificate([0o2755, u32::try_from(mode).unwrap()])
    }

    /// Writes the directory `tls`, with the given modes for the directory and the key.
    fn with_certificate(mut self, modes: [u32; 2]) -> Self {
        let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        fs::create_dir(self.path("tls")).unwrap();
        fs::write(self.path("tls/tls.crt"), cert.pem()).unwrap();
        fs::write(self.path("tls/tls.key"), signing_key.serialize_pem()).unwrap();
        for (name, mode) in ["tls", "tls/tls.key"].into_iter().zip(modes) {
            fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        self.certificate = Some(cert.der().clone());
        self
    }

    /// Overrides a variable of a container.
    pub(crate) fn set(&mut self, number: u64, name: &str, value: &str) {
        self.containers[number as usize].variables.push((name.to_owned(), value.to_owned()));
    }

    /// A path in the working directory of all containers.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    fn of(containers: Vec<Container>) -> Self {
        let fixture = Fixture::new(tempfile::tempdir().unwrap());
        fs::write(fixture.dir().join("secret"), fixture.run(&["secret"]).stdout).unwrap();
        Self { fixture, addresses: free_addresses(containers.len()), containers, certificate: None }
    }

    /// The program with the environment of a container.
    fn program(&self, number: u64) -> Command {
        let Container { variables, volume, secret, .. } = &self.containers[number as usize];
        let mut command = program(self.dir());
        for (name, value) in variables {
            let mut value = value.replace(secret, "secret").replace(volume, &format!("volume-{number}"));
            value = value.replace("/etc/blockraft/", "etc/");
            for (container, address) in self.containers.iter().zip(&self.addresses) {
                value = value.replace(&format!("{}:4001", container.host), address);
            }
            assert!(
                !value.starts_with('/') && !value.contains(":4001"),
                "{name} leads outside of the deployment: {value}"
            );
            // A loopback address would have no TLS, and would need no token.
            command.env(name, if value.starts_with("0.0.0.0:") { "0.0.0.0:0" } else { &value });
        }
        // Timeouts so long that a busy machine causes no elections, and no reserved disk space, for small file systems.
        command.env("BLOCKRAFT_ELECTION_MIN_MS", "600").env("BLOCKRAFT_ELECTION_MAX_MS", "1200");
        command.env("BLOCKRAFT_DISK_RESERVE_BYTES", "0").stdin(Stdio::null());
        command
    }

    pub(crate) fn volume(&self, number: u64) -> PathBuf {
        self.dir().join(format!("volume-{number}"))
    }

    /// Starts a container, and waits until its process listens.
    pub(crate) fn start(&mut self, number: u64) {
        fs::create_dir_all(self.volume(number).join("lost+found")).unwrap();
        let mut command = self.program(number);
        command.args(&self.containers[number as usize].arguments).stdout(Stdio::null());
        self.spawn(number, &mut command, None);
        self.line_with(number, &format!("address={}", self.addresses[number as usize]));
    }

    /// Starts a further container with the name of `original`, on another address and an empty volume. Returns the address.
    pub(crate) fn start_namesake(&mut self, original: usize) -> String {
        let mut namesake = self.containers[original].clone();
        let address = free_addresses(1).remove(0);
        namesake.variables.push(("BLOCKRAFT_LISTEN".to_owned(), address.clone()));
        self.containers.push(namesake);
        self.addresses.push(address.clone());
        self.start(self.containers.len() as u64 - 1);
        address
    }

    pub(crate) fn wipe(&mut self, number: u64) {
        self.kill(number);
        fs::remove_dir_all(self.volume(number)).unwrap();
    }

    /// Wipes a container and gives it another address, which is in the member list of every later start. Returns the address.
    pub(crate) fn lose_host(&mut self, number: u64) -> String {
        self.wipe(number);
        let address = free_addresses(1).remove(0);
        self.addresses[number as usize].clone_from(&address);
        address
    }

    /// Waits until all containers pass their health checks.
    pub(crate) fn until_healthy(&self) {
        for (number, container) in (0..).zip(&self.containers) {
            self.line_with(number, " serving node=");
            for probe in &container.probes {
                wait_until(probe, TEST_TIMEOUT, || self.status_of(number, &format!("GET {probe}"), None) == 200);
            }
        }
    }

    /// The status of a request to a container's API.
    pub(crate) fn status_of(&self, number: u64, line: &str, token: Option<&str>) -> u16 {
        let http = HttpClient::from_traces(&self.traces(number)).unwrap();
        let Some(trusted) = &self.certificate else {
            let http = HttpClient::at(([127, 0, 0, 1], http.address.port()).into());
            return token.into_iter().fold(http, HttpClient::with_token).request(line, None).status;
        };
        https::request(http.address.port(), trusted, line, token).status
    }

    /// Runs the program inside a container.
    pub(crate) fn exec(&self, number: u64, arguments: &str) -> Run {
        let ran = self.program(number).args(arguments.split(' ')).output().unwrap();
        Run { code: ran.status.code().unwrap(), stdout: ran.stdout, stderr: String::from_utf8(ran.stderr).unwrap() }
    }

    /// Runs the program, which must succeed, and returns the printed JSON objects.
    pub(crate) fn done(&self, number: u64, arguments: &str) -> Vec<Value> {
        let run = self.exec(number, &format!("{arguments} --json"));
        assert_eq!(run.code, 0, "{arguments}: {}{}", run.text(), run.stderr);
        run.objects()
    }

    /// Puts `text` as a block, from a container.
    pub(crate) fn put(&self, number: u64, text: &str, seconds: u32) -> Run {
        fs::write(self.dir().join("block"), text).unwrap();
        self.exec(number, &format!("put --quiet --timeout {seconds} block"))
    }
}

impl Deref for Deployment {
    type Target = Fixture;

    fn deref(&self) -> &Fixture {
        &self.fixture
    }
}

impl DerefMut for Deployment {
    fn deref_mut(&mut self) -> &mut Fixture {
        &mut self.fixture
    }
}

fn load(name: &str) -> Vec<Yaml> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy").join(name);
    YamlLoader::load_from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// A Compose `environment`, including the variables that it merges in with `<<`.
fn variables(environment: &Yaml) -> Vec<(String, String)> {
    let entry = |(name, value): (&Yaml, &Yaml)| match name.as_str() {
        Some("<<") => variables(value),
        _ => vec![(text(name), text(value))],
    };
    environment.as_hash().unwrap().iter().flat_map(entry).collect()
}

fn text(value: &Yaml) -> String {
    value.as_str().unwrap().to_owned()
}

fn texts(list: &Yaml) -> Vec<String> {
    list.as_vec().unwrap().iter().map(text).collect()
}

const PROBES: [&str; 3] = ["startupProbe", "livenessProbe", "readinessProbe"];
