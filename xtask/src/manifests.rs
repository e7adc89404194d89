//! `cargo xtask manifests`: checks the files in `deploy` with a real Kubernetes API server and with Docker Compose.
//!
//! The API server listens on loopback and has no controllers or kubelets, so no container starts.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::live::daemon::Daemon;
use crate::live::ports::free_address;
use crate::live::scratch::Scratch;
use crate::live::tls;
use crate::workspace::Workspace;
use crate::{cache, process, tool};

/// Validate the Kubernetes manifests and the Compose files (needs micromamba and openssl)
#[derive(Debug, Args)]
pub(crate) struct Manifests {}

impl Manifests {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let tools = install()?;
        let deploy = workspace.root().join("deploy");
        let scratch = Scratch::claim(None, "manifests")?;
        check_compose(&tools, &deploy, scratch.path())?;
        check_kubernetes(&tools, &deploy, scratch.path())
    }
}

/// Installs the programs once per machine, and returns their directory.
fn install() -> Result<PathBuf> {
    let _lock = cache::lock("manifests")?;
    let prefix = cache::dir()?.join(format!("kubernetes-{KUBERNETES}-etcd-{ETCD}-compose-{COMPOSE}"));
    let tools = prefix.join("bin");
    if !["kube-apiserver", "kubectl", "etcd", "docker-compose"].iter().all(|name| tools.join(name).is_file()) {
        ensure!(process::exists("micromamba"), "micromamba is needed to install Kubernetes from conda-forge");
        let packages = [
            format!("kubernetes-server={KUBERNETES}"),
            format!("kubernetes-client={KUBERNETES}"),
            format!("etcd={ETCD}"),
            format!("docker-compose={COMPOSE}"),
        ];
        tool::install_packages(&packages.each_ref().map(String::as_str), &prefix)?;
    }
    Ok(tools)
}

fn check_compose(tools: &Path, deploy: &Path, scratch: &Path) -> Result<()> {
    let config = |files: &[&Path]| {
        let mut compose = Command::new(tools.join("docker-compose"));
        for file in files {
            compose.arg("--file").arg(file);
        }
        process::capture(compose.args(["config", "--quiet"]))
    };
    let base = deploy.join("compose.yaml");
    expect_rejection(&base, ["stop_grace_period", "stop_grace", "not allowed"], scratch, |file| config(&[file]))?;
    config(&[&base])?;
    config(&[&base, &deploy.join("compose.tls.yaml")])?;
    println!("Compose {COMPOSE} accepts compose.yaml, with and without compose.tls.yaml.");
    Ok(())
}

fn check_kubernetes(tools: &Path, deploy: &Path, scratch: &Path) -> Result<()> {
    let api = free_address()?;
    let store = free_address()?;
    let peer = free_address()?;
    let command = |program: &str, arguments: &str| {
        let mut command = Command::new(tools.join(program));
        // Without the user's environment and home directory, kubectl knows no other cluster.
        command.env_clear().env("HOME", scratch).current_dir(scratch).args(arguments.split_whitespace());
        command
    };
    tls::write_certificate(scratch)?;
    let token = process::capture(Command::new("openssl").args(["rand", "-hex", "16"]))?.trim().to_owned();
    fs::write(scratch.join("tokens.csv"), format!("{token},admin,admin,system:masters\n"))?;
    let etcd = format!(
        "--data-dir=etcd --unsafe-no-fsync --listen-client-urls=http://{store} --advertise-client-urls=http://{store}
         --listen-peer-urls=http://{peer}"
    );
    let _etcd = Daemon::start(&mut command("etcd", &etcd), scratch.join("etcd.log"))?;
    let server = format!(
        "--etcd-servers=http://{store} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={}
         --endpoint-reconciler-type=none --tls-cert-file=tls.crt --tls-private-key-file=tls.key
         --token-auth-file=tokens.csv --authorization-mode=RBAC --service-account-issuer=https://localhost
         --service-account-key-file=tls.crt --service-account-signing-key-file=tls.key
         --service-cluster-ip-range=10.0.0.0/24",
        api.port()
    );
    let mut server = Daemon::start(&mut command("kube-apiserver", &server), scratch.join("kube-apiserver.log"))?;

    let options = format!(
        "--server=https://{api} --certificate-authority=tls.crt --token={token} --warnings-as-errors
         --request-timeout=30s"
    );
    let kubectl = |arguments: &str| command("kubectl", &format!("{options} {arguments}"));
    let label = "label --overwrite namespace default pod-security.kubernetes.io/warn=restricted";
    server.until(|_| process::capture(&mut kubectl(label)).ok())?;

    let apply = |how: &str, path: &Path| process::capture(kubectl(&format!("apply --validate=strict {how}")).arg(path));
    let manifest = deploy.join("kubernetes.yaml");
    for mutation in KUBERNETES_MUTATIONS {
        expect_rejection(&manifest, mutation, scratch, |file| apply("--dry-run=server --filename", file))?;
    }
    print!("{}", apply("--filename", &manifest)?);
    // The manual applies the overlay to a running cluster, so it must change no immutable field.
    print!("{}", apply("--kustomize", deploy)?);
    println!("Kubernetes {KUBERNETES} accepts kubernetes.yaml and kustomization.yaml without a warning.");
    Ok(())
}

/// A negative control: `check` must reject a copy of `file` in which a text is replaced, and give the expected reason.
fn expect_rejection(
    file: &Path,
    [right, wrong, reason]: [&str; 3],
    scratch: &Path,
    check: impl Fn(&Path) -> Result<String>,
) -> Result<()> {
    let broken = scratch.join("broken.yaml");
    fs::write(&broken, fs::read_to_string(file)?.replace(right, wrong))?;
    let error = check(&broken).err().with_context(|| format!("{} is accepted with `{wrong}`", file.display()))?;
    ensure!(error.to_string().contains(reason), "expected an error with `{reason}`, but: {error}");
    Ok(())
}

/// The correct text, its replacement, and a part of the error message.
const KUBERNETES_MUTATIONS: [[&str; 3]; 3] = [
    ["podManagementPolicy", "podPolicy", "unknown field"],
    ["maxUnavailable: 1", "maxUnavailable: -1", "Invalid value"],
    ["allowPrivilegeEscalation: false", "allowPrivilegeEscalation: true", "would violate PodSecurity"],
];

const KUBERNETES: &str = "1.34.3";
const ETCD: &str = "3.4.16";
const COMPOSE: &str = "5.5.1";
