//! Chooses the engine of the virtual Pis, and explains the choice.

use std::env;

use agent::engine::docker::{NoDocker, Probed, probe};
use anyhow::{Result, bail};
use api::nodes::facts::EngineKind;
use clap::ValueEnum;

/// The value of `--engine`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum EngineChoice {
    /// Docker if the virtual Pis can use it, otherwise child processes
    Auto,
    /// Docker containers on this computer
    Docker,
    /// Child processes; everything runs except images and apps
    Process,
}

/// The engine that the demo uses.
#[derive(Debug)]
pub(super) struct Engine {
    pub(super) kind: EngineKind,
    /// The engine's name and the reason for choosing it, in one line.
    pub(super) description: String,
    /// The network rules that the virtual Pis cannot enforce, and how to fix that.
    pub(super) warning: Option<String>,
}

/// Returns Docker's address from `DOCKER_HOST` or the current context, which is how rootless Docker and Docker Desktop
/// point to their socket.
pub(super) fn docker_socket() -> Option<String> {
    let configured = env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
    configured.or_else(|| client::docker_context_address().filter(|host| host.starts_with("unix://")))
}

/// Chooses the engine, after trying the Docker Engine at `socket` if it may be needed.
pub(super) async fn choose(choice: EngineChoice, socket: Option<&str>) -> Result<Engine> {
    match choice {
        EngineChoice::Process => Ok(processes("you chose it")),
        EngineChoice::Auto => Ok(best(probe(socket).await)),
        EngineChoice::Docker => demanded_docker(probe(socket).await),
    }
}

fn best(found: Result<Probed, NoDocker>) -> Engine {
    match found {
        Ok(Probed { flaw: Some(flaw), .. }) => processes(&flaw.to_string()),
        Ok(probed) => docker(probed, "it is running on this computer"),
        Err(reason) => processes(&reason.to_string()),
    }
}

fn demanded_docker(found: Result<Probed, NoDocker>) -> Result<Engine> {
    let probed = match found {
        Ok(probed) => probed,
        Err(reason @ NoDocker::Denied(_)) => {
            bail!("{reason}: join the docker group, or use --engine process")
        }
        Err(reason @ NoDocker::Silent(_)) => {
            bail!("{reason}: start it, set DOCKER_HOST, or use --engine process")
        }
    };
    let reason = match &probed.flaw {
        Some(flaw) => format!("you chose it, but {flaw}; if functions do not start, use --engine process"),
        None => "you chose it".to_owned(),
    };
    Ok(docker(probed, &reason))
}

fn docker(probed: Probed, reason: &str) -> Engine {
    Engine {
        kind: EngineKind::Docker,
        description: format!("docker ({}), because {reason}", probed.version),
        warning: probed.firewall_gap.map(|gap| gap.warning().to_string()),
    }
}

fn processes(reason: &str) -> Engine {
    Engine {
        kind: EngineKind::Process,
        description: format!("process (everything runs except images and apps), because {reason}"),
        warning: Some(
            "Network rules are not enforced without Docker: restricted functions can reach the whole network"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use agent::engine::docker::{FirewallGap, Flaw};

    use super::*;

    fn found(flaw: Option<Flaw>, firewall_problem: Option<&str>) -> Result<Probed, NoDocker> {
        Ok(Probed {
            version: "26.1.5".to_owned(),
            flaw,
            firewall_gap: firewall_problem.map(|problem| FirewallGap::All(problem.to_owned().into())),
        })
    }

    #[test]
    fn docker_is_chosen_unless_functions_would_not_run_on_it() {
        let socket = || "/run/docker.sock".to_owned();
        for (found, kind, reason) in [
            (found(None, None), EngineKind::Docker, "docker (26.1.5), because"),
            (found(None, Some("denied")), EngineKind::Docker, "is running"),
            (
                found(Some(Flaw::Podman), None),
                EngineKind::Process,
                "Podman is not supported",
            ),
            (
                found(Some(Flaw::NotLocal), None),
                EngineKind::Process,
                "rootless Docker",
            ),
            (
                Err(NoDocker::Denied(socket())),
                EngineKind::Process,
                "may not open",
            ),
            (
                Err(NoDocker::Silent(socket())),
                EngineKind::Process,
                "at /run/docker.sock",
            ),
        ] {
            let engine = best(found);
            assert_eq!(engine.kind, kind, "{engine:?}");
            assert!(engine.description.contains(reason), "{engine:?}");
        }
    }

    #[test]
    fn missing_network_rules_are_explained() {
        assert_eq!(best(found(None, None)).warning, None);
        let text = best(found(None, Some("Permission denied"))).warning.unwrap();
        assert!(
            text.contains("sudo") && text.contains("Permission denied"),
            "{text}"
        );
    }

    #[test]
    fn explicit_choice_of_docker_is_never_overridden() {
        let engine = demanded_docker(found(Some(Flaw::Podman), None)).unwrap();
        assert_eq!(engine.kind, EngineKind::Docker);
        assert!(
            engine.description.contains("Podman is not supported"),
            "{engine:?}"
        );
        let error = demanded_docker(Err(NoDocker::Denied("/run/docker.sock".to_owned()))).unwrap_err();
        assert!(error.to_string().contains("join the docker group"), "{error}");
    }
}
