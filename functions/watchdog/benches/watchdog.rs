//! Measures the watchdog's CPU and memory use. Run it with `cargo bench -p watchdog`.
//!
//! ```text
//! wrk ──► fwatchdog ──► function     http: this executable as a server, forked by the watchdog
//!                                    serializing, streaming: `cat` with five bytes, one process per request
//!                                    static: a 1 KB file
//! wrk ──► nginx ──────► function     the same server as in http mode; one worker, no log
//! ```
//!
//! CPU per request is the watchdog's user and system time from `/proc/PID/stat`, excluding the function's. Memory is
//! the resident size when idle, and again a few seconds after the load. The `at most` columns show the targets.
//!
//! Requires `apt-get install wrk nginx-light`. `BENCH_SECONDS` sets the length of a run (default 3). The benchmark
//! measures `BENCH_WATCHDOG` if it is set, otherwise `target/builtin/fwatchdog` (the static binary for images, from the
//! last `make builtin`), and otherwise the binary that Cargo has just built.

#![expect(clippy::print_stdout, reason = "the benchmark prints its results")]

use std::convert::Infallible;
use std::error::Error;
use std::fmt;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tempfile::TempDir;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The numbers of concurrent connections to measure.
const LOADS: [u32; 2] = [1, 16];

/// How long to wait for the watchdog to close its idle connections.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// A watchdog mode to measure, and its CPU and memory targets.
struct Scenario {
    mode: &'static str,
    /// Whether requests carry a body.
    has_body: bool,
    /// The targets for CPU per request (in microseconds, at each of [`LOADS`]) and for resident memory after the load
    /// (in MiB). In http mode, the targets are less than a third of what OpenFaaS's `of-watchdog` uses. In the forking
    /// modes, they are no more than what `classic-watchdog` uses.
    cpu_us: [f64; LOADS.len()],
    after_mib: f64,
}

const SCENARIOS: [Scenario; 4] = [
    Scenario {
        mode: "http",
        has_body: false,
        cpu_us: [55.0, 20.0],
        after_mib: 4.0,
    },
    Scenario {
        mode: "serializing",
        has_body: true,
        cpu_us: [300.0, 300.0],
        after_mib: 4.0,
    },
    Scenario {
        mode: "streaming",
        has_body: true,
        cpu_us: [300.0, 300.0],
        after_mib: 4.0,
    },
    Scenario {
        mode: "static",
        has_body: false,
        cpu_us: [55.0, 21.0],
        after_mib: 4.0,
    },
];

/// The target for resident memory when idle, in MiB.
const IDLE_MIB: f64 = 2.0;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["function", address] => serve_function(address.parse()?),
        _ if arguments.iter().any(|argument| argument == "--bench") => bench(),
        // Do nothing when run by `cargo test`.
        _ => Ok(()),
    }
}

/// Runs the upstream server for http mode, which responds with "hello".
fn serve_function(address: SocketAddr) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::bind(address).await?;
        loop {
            let (socket, _) = listener.accept().await?;
            socket.set_nodelay(true)?;
            let hello = service_fn(async |_: Request<Incoming>| {
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(b"hello\n"))))
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), hello));
        }
    })
}

fn bench() -> Result<()> {
    let binary = binary();
    let folder = TempDir::new()?;
    fs::write(folder.path().join("index.html"), [b'x'; 1024])?;
    fs::write(
        folder.path().join("post.lua"),
        "wrk.method = 'POST'\nwrk.body = 'hello'\n",
    )?;
    let duration = Duration::from_secs(
        std::env::var("BENCH_SECONDS")
            .ok()
            .and_then(|text| text.parse().ok())
            .unwrap_or(3),
    );

    let size = fs::metadata(&binary)?.len() as f64 / 1e6;
    println!("{}, {size:.2} MB", binary.display());
    println!(
        "{:<12} {:>5} {:>9} {:>8} {:>8} {:>12} {:>8} {:>10} {:>11} {:>10}",
        "mode",
        "conns",
        "req/s",
        "p50 ms",
        "p99 ms",
        "CPU us/req",
        "at most",
        "rest MiB",
        "after MiB",
        "at most"
    );
    for scenario in &SCENARIOS {
        let watchdog = Watchdog::start(&binary, scenario, folder.path())?;
        let at_rest = watchdog.resident_mib()?;
        let nginx = (scenario.mode == "http").then(|| Nginx::start(watchdog.upstream, folder.path()));
        let nginx = nginx.transpose()?;
        for (connections, cpu_us) in LOADS.into_iter().zip(scenario.cpu_us) {
            let load = |child, port| load(child, port, scenario, connections, duration, folder.path());
            let measurement = load(&watchdog.child, watchdog.port)?;
            let baseline = nginx.as_ref().map(|nginx| load(&nginx.child, nginx.port));
            thread::sleep(SETTLE_TIME);
            println!(
                "{:<12} {connections:>5} {measurement} {:>8.0} {:>10} {:>11.2} {:>10}",
                scenario.mode,
                cpu_us,
                format!("{at_rest:.2}/{IDLE_MIB:.0}"),
                watchdog.resident_mib()?,
                scenario.after_mib,
            );
            if let Some(baseline) = baseline.transpose()? {
                println!(
                    "  nginx      {connections:>5} {baseline}   fwatchdog: {:.0} % of its rate, {:.0} % of its CPU",
                    100.0 * measurement.per_second / baseline.per_second,
                    100.0 * measurement.cpu_us / baseline.cpu_us,
                );
            }
        }
    }
    Ok(())
}

fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("BENCH_WATCHDOG") {
        return path.into();
    }
    let built_in = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/builtin/fwatchdog");
    fs::canonicalize(built_in).unwrap_or_else(|_| env!("CARGO_BIN_EXE_fwatchdog").into())
}

/// A running `fwatchdog`, which is stopped on drop.
struct Watchdog {
    child: Child,
    port: u16,
    /// The function's address in http mode.
    upstream: SocketAddr,
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // Closing stdin stops the watchdog and its function, unless they have already exited.
        drop(self.child.stdin.take());
        _ = self.child.wait();
    }
}

/// A single-process nginx acting as a plain proxy, which is killed on drop.
struct Nginx {
    child: Child,
    port: u16,
}

impl Nginx {
    fn start(upstream: SocketAddr, folder: &Path) -> Result<Self> {
        let address = SocketAddr::from(([127, 0, 0, 1], wait::free_port()));
        let config = format!(
            "master_process off; daemon off; pid pid; error_log stderr; events {{}}
             http {{
               access_log off; keepalive_requests 1000000; client_body_temp_path a; proxy_temp_path a;
               fastcgi_temp_path a; uwsgi_temp_path a; scgi_temp_path a;
               upstream function {{ server {upstream}; keepalive 256; keepalive_requests 1000000; }}
               server {{
                 listen {address};
                 location / {{ proxy_pass http://function; proxy_http_version 1.1; proxy_set_header Connection ''; }}
               }}
             }}"
        );
        fs::write(folder.join("nginx.conf"), config)?;
        // There is no need to wait for nginx to listen, because the watchdog is measured first.
        let child = Command::new("nginx")
            .args(["-c", "nginx.conf", "-p"])
            .arg(folder)
            .spawn();
        Ok(Self {
            child: child
                .map_err(|error| format!("cannot run `nginx` (apt-get install nginx-light): {error}"))?,
            port: address.port(),
        })
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

/// The results of one `wrk` run.
struct Measurement {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    cpu_us: f64,
}

impl fmt::Display for Measurement {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:>9.0} {:>8.3} {:>8.3} {:>12.1}",
            self.per_second, self.p50_ms, self.p99_ms, self.cpu_us
        )
    }
}

impl Watchdog {
    fn start(binary: &Path, scenario: &Scenario, folder: &Path) -> Result<Self> {
        let upstream = SocketAddr::from(([127, 0, 0, 1], wait::free_port()));
        let fprocess = match scenario.mode {
            "http" => format!("{} function {upstream}", std::env::current_exe()?.display()),
            _ => "cat".to_owned(),
        };
        let mut child = Command::new(binary)
            .env("TMPDIR", folder)
            .env("mode", scenario.mode)
            .env("fprocess", fprocess)
            .env("upstream_url", format!("http://{upstream}"))
            .env("static_path", folder)
            .env("port", "0")
            .env("bramble_metrics_port", "0")
            .env("bramble_listen_address", "127.0.0.1")
            .env("bramble_exit_with_stdin", "true")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut log = BufReader::new(child.stderr.take().ok_or("stderr is not piped")?);
        let mut watchdog = Self {
            child,
            port: 0,
            upstream,
        };
        let mut line = String::new();
        while watchdog.port == 0 {
            line.clear();
            if log.read_line(&mut line)? == 0 {
                return Err(format!("{} ended before it listened", binary.display()).into());
            }
            if let Some((_, port)) = line.trim().split_once("Listening on port: ") {
                watchdog.port = port.parse()?;
            }
        }
        // Request logging is part of the measured cost, so the log must be drained.
        thread::spawn(move || _ = std::io::copy(&mut log, &mut std::io::sink()));
        // Wait for the function to listen and for startup to finish.
        thread::sleep(Duration::from_millis(500));
        Ok(watchdog)
    }

    fn resident_mib(&self) -> Result<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = resident
            .ok_or("VmRSS is missing from the process status")?
            .trim()
            .trim_end_matches(" kB");
        Ok(kib.parse::<f64>()? / 1024.0)
    }
}

/// Runs `wrk` against `port` and measures the CPU time of `child`.
fn load(
    child: &Child,
    port: u16,
    scenario: &Scenario,
    connections: u32,
    duration: Duration,
    folder: &Path,
) -> Result<Measurement> {
    let mut wrk = Command::new("wrk");
    wrk.args(["-t1", "--latency", &format!("-c{connections}")])
        .arg(format!("-d{}s", duration.as_secs()));
    if scenario.has_body {
        wrk.arg("-s").arg(folder.join("post.lua"));
    }
    let before = cpu_ticks(child)?;
    let output = wrk
        .arg(format!("http://127.0.0.1:{port}/"))
        .output()
        .map_err(|error| format!("cannot run `wrk` (apt-get install wrk): {error}"))?;
    let ticks = cpu_ticks(child)? - before;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if text.contains("Non-2xx") || text.contains("Socket errors") {
        return Err(format!("{}: some requests failed:\n{text}", scenario.mode).into());
    }
    let requests: f64 = text
        .lines()
        .find_map(|line| line.split_once(" requests in "))
        .ok_or_else(|| text.clone())?
        .0
        .trim()
        .parse()?;
    let after = |label: &str| {
        text.lines()
            .find_map(|line| line.trim().strip_prefix(label))
            .map(str::trim)
            .ok_or_else(|| text.clone())
    };
    Ok(Measurement {
        per_second: after("Requests/sec:")?.parse()?,
        p50_ms: parse_milliseconds(after("50%")?)?,
        p99_ms: parse_milliseconds(after("99%")?)?,
        cpu_us: ticks * 10_000.0 / requests,
    })
}

/// Returns a process's user and system time, excluding its children, in 10 ms ticks.
fn cpu_ticks(child: &Child) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id()))?;
    let (_, fields) = stat.rsplit_once(") ").ok_or("malformed process stat")?;
    let times = fields.split(' ').skip(11).take(2).map(str::parse::<f64>);
    Ok(times.sum::<std::result::Result<f64, _>>()?)
}

/// Parses a wrk duration such as `12.34us`, `1.2ms` or `3.4s` into milliseconds.
fn parse_milliseconds(text: &str) -> Result<f64> {
    for (unit, factor) in [("us", 0.001), ("ms", 1.0), ("s", 1000.0)] {
        if let Some(number) = text.strip_suffix(unit) {
            return Ok(number.parse::<f64>()? * factor);
        }
    }
    Err(format!("invalid duration `{text}`").into())
}
