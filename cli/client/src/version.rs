//! `bramble version` and `bramble completions`.

use api::functions::openfaas::GatewayInfo;
use clap::Args;
use clap_complete::Shell;
use serde_json::json;

use super::{connection::connect::Target, failure::Failure, output::out::Out};

/// Arguments of `version`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble version
  bramble version --client
  bramble version --json | jq -r .gateway.version")]
pub(crate) struct VersionArgs {
    #[command(flatten)]
    target: Target,

    /// Show only the version of this program
    #[arg(long)]
    client: bool,

    /// Print the versions as JSON
    #[arg(long)]
    json: bool,
}

/// Arguments of `completions`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble completions bash >~/.local/share/bash-completion/completions/bramble
  bramble completions zsh >~/.zfunc/_bramble
  bramble completions fish >~/.config/fish/completions/bramble.fish")]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
    shell: Shell,
}

/// Prints the version of this program and, if it is reachable, that of the bramble.
pub(crate) async fn version(args: VersionArgs, out: &Out) -> Result<(), Failure> {
    let (system, arch) = (std::env::consts::OS, std::env::consts::ARCH);
    if args.json {
        return print_json(&args, out).await;
    }
    out.line(format!("bramble {} ({system}/{arch})", env!("CARGO_PKG_VERSION")))?;
    if args.client {
        return Ok(());
    }
    let api = args.target.connect(None).await?;
    match api.get::<GatewayInfo>("/system/info").await {
        Ok(info) => out.line(format!(
            "gateway {}: {} {} on {} ({})",
            api.base(),
            info.provider.provider,
            info.version.release,
            info.provider.orchestration,
            info.arch
        )),
        // Failing to get the gateway's version does not fail the command.
        Err(failure) => {
            out.note(format!("gateway {}: {}", api.base(), failure.message));
            Ok(())
        }
    }
}

/// Prints the versions as JSON. `gateway` is omitted if it was not requested or does not respond.
async fn print_json(args: &VersionArgs, out: &Out) -> Result<(), Failure> {
    let mut versions = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
    });
    if !args.client {
        let api = args.target.connect(None).await?;
        match api.get::<GatewayInfo>("/system/info").await {
            Ok(info) => {
                versions["gateway"] = json!({
                    "url": api.base().to_string(),
                    "version": info.version.release,
                    "provider": info.provider.provider,
                    "orchestration": info.provider.orchestration,
                    "arch": info.arch,
                });
            }
            Err(failure) => out.note(format!("gateway {}: {}", api.base(), failure.message)),
        }
    }
    out.line(versions.to_string())
}

/// Prints a shell completion script.
pub(crate) fn completions(
    args: &CompletionsArgs,
    mut command: clap::Command,
    out: &Out,
) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "bramble", &mut script);
    out.raw(&script)
}
