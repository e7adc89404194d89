//! Real nginx in front of a node: with the configuration of the manual, and with two minimal ones.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::members::Members;
use xtask::live::ports::free_addresses;
use xtask::live::programs::Programs;
use xtask::live::{signal, wait};
use xtask::workspace::Workspace;

use crate::clients::kubo::{Kubo, output};

/// The configuration that the manual shows.
pub(crate) struct Manual {
    /// The node's settings, without its addresses.
    pub(crate) settings: String,
    /// The `location` block, which passes requests to [`MANUAL_API`].
    pub(crate) location: String,
}

impl Manual {
    pub(crate) fn read(workspace: &Workspace) -> Result<Self> {
        let page = fs::read_to_string(workspace.root().join(MANUAL)).with_context(|| format!("can't read {MANUAL}"))?;
        let location = fence(&page, SECTION, "nginx")?.to_owned();
        ensure!(location.contains(MANUAL_API), "the manual's nginx no longer passes requests to {MANUAL_API}");
        let settings: Vec<&str> =
            fence(&page, SECTION, "toml")?.lines().filter(|line| !line.contains("127.0.0.1:")).collect();
        Ok(Self { settings: settings.join("\n"), location })
    }
}

/// Runs `nginx.sh` against the first node of a new cluster in `dir`.
pub(crate) fn check(workspace: &Workspace, programs: &Programs, kubo: &Kubo, program: &Path, dir: &Path) -> Result<()> {
    let manual = Manual::read(workspace)?;
    let members = Members::open(programs, dir, &manual.settings)?;
    let token = members.blockraft(["token", "add", "nginx", "--scope", "admin"])?;

    let upstreams = [members.api(0)?, members.gateway(0)?];
    let locations = [manual.location.as_str(), DEFAULTS, BARE]
        .map(|text| upstreams.each_ref().map(|to| text.replace(MANUAL_API, to)));
    let addresses = free_addresses(locations.as_flattened().len())?;
    let _nginx = start(program, dir, "", &addresses, locations.as_flattened())?;
    let mut script = kubo.shell(&workspace.root().join(SCRIPT));
    script.current_dir(dir).arg(token.trim()).args(addresses.iter().map(|address| address.port().to_string()));
    output(script).map(drop).with_context(|| {
        format!("the log of nginx:\n{}the script", fs::read_to_string(dir.join(LOG)).unwrap_or_default())
    })
}

/// The first code of a language in a section of the manual.
pub(crate) fn fence<'a>(manual: &'a str, heading: &str, language: &str) -> Result<&'a str> {
    let section = manual.split_once(heading).map_or("", |(_, section)| section);
    let code = section.split_once(&format!("```{language}")).and_then(|(_, rest)| rest.split("```").next());
    code.with_context(|| format!("{MANUAL} has no {language} below {heading:?}"))
}

/// Starts nginx as a single process, with a server for each address and location.
pub(crate) fn start(
    program: &Path,
    dir: &Path,
    upstreams: &str,
    addresses: &[SocketAddr],
    locations: &[String],
) -> Result<Daemon> {
    let mut lines = vec!["daemon off; master_process off; pid nginx.pid; events {} http { access_log off;".to_owned()];
    lines.extend(["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};")));
    lines.push(upstreams.to_owned());
    lines.extend(addresses.iter().zip(locations).map(|(at, location)| format!("server {{ listen {at}; {location} }}")));
    fs::write(dir.join("nginx.conf"), lines.join("\n") + "}\n").context("can't write nginx.conf")?;
    let mut command = signal::bound_to_parent(program);
    command.arg("-p").arg(dir).args(["-c", "nginx.conf", "-e", LOG]);
    let nginx = Daemon::spawn(&mut command)?;
    addresses.iter().try_for_each(|address| wait::for_listener(TIMEOUT, *address)).map(|()| nginx)
}

pub(crate) const MANUAL: &str = "docs/setup/https.md";
const SECTION: &str = "## Behind nginx";
pub(crate) const MANUAL_API: &str = "http://127.0.0.1:5001";

/// The least that lets uploads pass. The version is named, since later releases of nginx may have another default.
const DEFAULTS: &str =
    "location / { proxy_pass http://127.0.0.1:5001; proxy_http_version 1.0; client_max_body_size 0; }";

/// HTTP/1.1, and no header that tells of the proxy.
const BARE: &str = "location / { proxy_pass http://127.0.0.1:5001; proxy_http_version 1.1; proxy_buffering off; \
    proxy_request_buffering off; client_max_body_size 0; }";

const SCRIPT: &str = "tests/clients/rpc/nginx.sh";
const LOG: &str = "nginx.log";
const TIMEOUT: Duration = Duration::from_secs(30);
