//! Keeps all traffic and name lookups inside the test's own network.

use anyhow::{Result, ensure};

use crate::containers::engine::Engine;
use crate::containers::page::replace;

/// The Compose file with an internal network and no published ports. Without the DNS settings, Docker 20.10 forwards
/// the name of a stopped member to the host's resolver, even from an internal network.
pub(crate) fn apply(compose: &str) -> Result<String> {
    let lines: Vec<&str> = compose.lines().filter(|line| !line.trim_start().starts_with("ports:")).collect();
    let text = replace(&lines.join("\n"), "&member\n", "&member\n  dns: [127.0.0.1]\n  dns_search: [\".\"]\n")?;
    Ok(text + "\n\nnetworks:\n  default:\n    internal: true\n")
}

/// Checks the settings of the project's existing networks and containers, without sending anything.
pub(crate) fn verify(engine: &Engine) -> Result<()> {
    let found = engine.run(INSPECT)?;
    let expected = ["internal=true".to_owned(), format!("{}_default [127.0.0.1] [.] 0 false", engine.name)];
    ensure!(found.lines().eq(expected.iter().map(String::as_str)), "the containers are not isolated:\n{found}");
    Ok(())
}

const INSPECT: &str = r#"
    ours="--quiet --filter label=com.docker.compose.project=$RUN"
    docker network inspect --format 'internal={{.Internal}}' $(docker network ls $ours)
    docker inspect $(docker ps --all $ours) --format '{{range $name, $_ := .NetworkSettings.Networks}}{{$name}} {{end -}}
        {{with .HostConfig}}{{.Dns}} {{.DnsSearch}} {{len .PortBindings}} {{.PublishAllPorts}}{{end}}' | sort -u
"#;
