//! Builds the images of the servers in `tests/servers`, as OpenFaaS's templates do.
//!
//! `BRAMBLE_WATCHDOGS` may name a folder with `of-watchdog/fwatchdog` and `classic-watchdog/fwatchdog`. Without it, the
//! images get a stand-in.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

/// The image with the servers' packages.
const SYSTEM: &str = "bramble-test/system";

/// The end of every template's Dockerfile.
pub(super) const WATCHDOG: &str = "HEALTHCHECK CMD [ -e /tmp/.lock ] || exit 1\nCMD [\"fwatchdog\"]";

pub(super) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a command, and returns its output.
pub(super) fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    assert!(
        output.status.success(),
        "{command:?}: {}\n{}",
        text(&output.stdout),
        text(&output.stderr)
    );
    text(&output.stdout)
}

pub(super) fn docker(args: &[&str]) -> String {
    // Only the classic builder needs no plug-in.
    output(Command::new("docker").args(args).env("DOCKER_BUILDKIT", "0"))
}

/// Returns the name of a Debian image with Python, Node.js, Ruby and their frameworks.
pub(super) fn system() -> String {
    let archive = PathBuf::from(output(&mut Command::new(
        repository().join("scripts/server-system"),
    )));
    let name = format!("{SYSTEM}:{}", archive.file_stem().unwrap().display());
    let _lock = fixtures::lock("server-system");
    if docker(&["images", "--quiet", &name]).is_empty() {
        docker(&["import", archive.to_str().unwrap(), &name]);
    }
    name
}

/// The watchdog that an image has as `fwatchdog`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Watchdog {
    None,
    Of,
    Classic,
}

/// Builds `bramble-test/NAME` from `base`, and returns that name. `rest` is the end of its Dockerfile.
pub(super) fn build(name: &str, base: &str, watchdog: Watchdog, rest: &str) -> String {
    let context = tempfile::tempdir().unwrap();
    let (servers, app) = (repository().join("tests/servers"), context.path().join("app"));
    let copy = |from: &Path, to: &Path| {
        fs::copy(from, to).unwrap_or_else(|error| panic!("{}: {error}", from.display()));
        fs::set_permissions(to, Permissions::from_mode(0o755)).unwrap();
    };
    fs::create_dir(&app).unwrap();
    for file in fs::read_dir(&servers).unwrap().map(Result::unwrap) {
        if file.path().is_file() {
            copy(&file.path(), &app.join(file.file_name()));
        }
    }
    let (folder, install) = match watchdog {
        Watchdog::None => ("of-watchdog", ""),
        Watchdog::Of => ("of-watchdog", "COPY fwatchdog /usr/bin/"),
        Watchdog::Classic => (
            "classic-watchdog",
            "COPY fwatchdog /usr/bin/\nCOPY Dockerfile /etc/classic-watchdog",
        ),
    };
    let real =
        std::env::var_os("BRAMBLE_WATCHDOGS").map(|all| Path::new(&all).join(folder).join("fwatchdog"));
    copy(
        &real.unwrap_or(servers.join("watchdog.py")),
        &context.path().join("fwatchdog"),
    );
    let dockerfile =
        format!("FROM {base}\n{install}\nCOPY app/* /home/app/\nWORKDIR /home/app\nUSER 1000\n{rest}\n");
    fs::write(context.path().join("Dockerfile"), dockerfile).unwrap();
    let image = format!("bramble-test/{name}:1");
    docker(&["build", "--tag", &image, context.path().to_str().unwrap()]);
    image
}

/// Builds an image whose server runs behind of-watchdog. `variables` are added to those of every such template.
pub(super) fn behind_watchdog(name: &str, base: &str, command: &str, port: u16, variables: &str) -> String {
    let rest = format!(
        "ENV mode=http upstream_url=http://127.0.0.1:{port} fprocess=\"{command}\" {variables}\n{WATCHDOG}"
    );
    build(name, base, Watchdog::Of, &rest)
}
