//! The ARM binaries under user-mode emulation: each one starts, and a one-node bramble serves a call.
//!
//! `make test-all` builds them and runs these tests through `scripts/dist-emulate`.

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    thread,
};

use serde_json::json;
use tests::{
    demo::{Demo, wait_for},
    http_client::Client,
};

/// A Pi architecture, and the values that identify its binaries.
struct Arch {
    name: &'static str,
    /// The expected class and machine fields of the ELF header.
    elf: (u8, u16),
    /// The architecture name that `nodeinfo` reports.
    reported_name: &'static str,
}

const ARCHS: [Arch; 2] = [
    Arch {
        name: "arm64",
        elf: (2, 183),
        reported_name: "arm64",
    },
    Arch {
        name: "armv7",
        elf: (1, 40),
        reported_name: "arm",
    },
];

impl Arch {
    /// Returns the path of a binary for this architecture: `bramble`, `builtin/fwatchdog` or `builtin/functions`.
    fn program(&self, name: &str) -> PathBuf {
        let dist = std::env::var_os("BRAMBLE_DIST_DIR").expect(
            "BRAMBLE_DIST_DIR has to name the folder with the programs for Pis: run `make test-all PART=arm`, or \
             `make dist ARCH=\"arm64 armv7\"` and then \
             `BRAMBLE_DIST_DIR=$PWD/target/dist scripts/dist-emulate cargo test -p tests --test extended arm::`",
        );
        let program = Path::new(&dist).join(self.name).join(name);
        assert!(
            program.exists(),
            "{} is missing: `make dist ARCH={}` builds it",
            program.display(),
            self.name
        );
        program
    }

    fn run(&self, name: &str, arguments: &[&str]) -> Output {
        let program = self.program(name);
        let output = Command::new(&program).args(arguments).output();
        output.unwrap_or_else(|error| {
            panic!(
                "{} does not run here ({error}): start this test with scripts/dist-emulate",
                program.display()
            )
        })
    }
}

fn little_endian(bytes: &[u8]) -> u16 {
    u16::from_le_bytes([bytes[0], bytes[1]])
}

#[test]
fn binaries_match_their_target_architecture() {
    for arch in ARCHS {
        for name in ["bramble", "builtin/fwatchdog", "builtin/functions"] {
            let bytes = fs::read(arch.program(name)).unwrap();
            assert_eq!(&bytes[..4], b"\x7fELF", "{name} for {}", arch.name);
            assert_eq!(
                (bytes[4], little_endian(&bytes[18..])),
                arch.elf,
                "{name} for {}",
                arch.name
            );
        }
    }
}

#[test]
fn bramble_requires_at_most_glibc_2_36() {
    // Debian 12 ships glibc 2.36.
    const MAX_GLIBC_MINOR: u32 = 36;
    for arch in ARCHS {
        let bytes = fs::read(arch.program("bramble")).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        let versions: Vec<u32> = text
            .split("GLIBC_2.")
            .skip(1)
            .filter_map(|rest| {
                let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
                digits.parse().ok()
            })
            .collect();
        let newest = versions.iter().max().copied().unwrap();
        assert!(
            newest <= MAX_GLIBC_MINOR,
            "{}: glibc 2.{newest} is needed",
            arch.name
        );
    }
}

#[test]
fn each_program_starts_and_prints_its_version() {
    for arch in ARCHS {
        for (name, flag) in [
            ("bramble", "--version"),
            ("builtin/fwatchdog", "-version"),
            ("builtin/functions", "--version"),
        ] {
            let output = arch.run(name, &[flag]);
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            let expected = format!(
                "{} {}\n",
                name.trim_start_matches("builtin/"),
                env!("CARGO_PKG_VERSION")
            );
            assert_eq!(text, expected, "{}: {output:?}", arch.name);
        }
    }
}

/// A watchdog process that is killed on drop.
struct Watchdog {
    child: Child,
    client: Client,
    _folder: tempfile::TempDir,
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl Watchdog {
    /// Starts a watchdog with a temporary folder. The folder's `bin` directory holds the `cat` and `functions`
    /// programs, and its `site` directory holds a web page.
    fn start(arch: &Arch, variables: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let functions = arch.program("builtin/functions").canonicalize().unwrap();
        let bin = folder.path().join("bin");
        fs::create_dir(&bin).unwrap();
        for name in ["cat", "functions"] {
            symlink(&functions, bin.join(name)).unwrap();
        }
        fs::create_dir(folder.path().join("site")).unwrap();
        fs::write(folder.path().join("site/index.html"), "<p>a page</p>").unwrap();

        let mut child = Command::new(arch.program("builtin/fwatchdog").canonicalize().unwrap())
            .env_clear()
            .env("PATH", format!("{}:/bin:/usr/bin", bin.display()))
            .env("TMPDIR", folder.path())
            .env("static_path", folder.path().join("site"))
            .env("port", "0")
            .env("bramble_listen_address", "127.0.0.1")
            .env("bramble_metrics_port", "0")
            .envs(variables.iter().copied())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let mut output = String::new();
        let port: u16 = loop {
            let line = lines
                .next()
                .unwrap_or_else(|| panic!("the watchdog exited: {output}"))
                .unwrap();
            output.push_str(&line);
            if let Some((_, port)) = line.split_once("Listening on port: ") {
                break port.trim().parse().unwrap();
            }
        };
        // Drain the remaining output, so that the watchdog does not block.
        thread::spawn(move || lines.for_each(drop));
        let lock = folder.path().join(".lock");
        wait_for("the lock file", || lock.exists().then_some(()));
        Self {
            child,
            client: Client::new(&format!("http://127.0.0.1:{port}")),
            _folder: folder,
        }
    }
}

#[test]
fn the_watchdog_responds_in_every_mode() {
    for arch in ARCHS {
        for mode in ["serializing", "streaming"] {
            let watchdog = Watchdog::start(&arch, &[("mode", mode), ("fprocess", "cat")]);
            let response = watchdog.client.post("/", "what goes in");
            assert_eq!(response.status, 200, "{} {mode}", arch.name);
            assert_eq!(response.text(), "what goes in", "{} {mode}", arch.name);
            assert_eq!(watchdog.client.get("/_/health").status, 200);
        }

        // The upstream server inherits the watchdog's environment, but needs a different port.
        let upstream = wait::free_port();
        let script = tempfile::NamedTempFile::new().unwrap();
        fs::write(
            script.path(),
            format!("port={upstream} exec functions serve echo\n"),
        )
        .unwrap();
        let watchdog = Watchdog::start(
            &arch,
            &[
                ("mode", "http"),
                ("fprocess", &format!("sh {}", script.path().display())),
                ("upstream_url", &format!("http://localhost:{upstream}")),
            ],
        );
        let response = watchdog.client.post("/", "what goes in");
        assert_eq!(response.status, 200, "{} http: {}", arch.name, response.text());
        assert!(
            response.header("x-duration-seconds").parse::<f64>().is_ok(),
            "{}",
            arch.name
        );

        let watchdog = Watchdog::start(&arch, &[("mode", "static")]);
        let response = watchdog.client.get("/");
        assert_eq!(response.text(), "<p>a page</p>", "{} static", arch.name);
    }
}

#[test]
fn single_node_bramble_serves_a_call() {
    for arch in ARCHS {
        let demo = Demo::builder()
            .program(&arch.program("bramble"))
            .nodes(1)
            .engine("process")
            .start();
        demo.deploy(json!({
            "service": "nodeinfo",
            "image": "bramble/nodeinfo:latest",
            "limits": {"memory": "64Mi"},
        }));
        let response = demo.client().get("/function/nodeinfo");
        assert_eq!(response.status, 200, "{}", response.text());
        let expected = format!("Arch: {}\n", arch.reported_name);
        assert!(response.text().contains(&expected), "{}", response.text());
        assert_eq!(demo.end(), Some(0));
    }
}
