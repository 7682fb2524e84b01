//! Benchmarks a whole bramble, using release builds. It compares the gateway with nginx and queued calls with direct
//! calls. It also measures node memory, the cost of open portal pages, and the first call to a frozen replica.
//!
//! Run it with `make bench`, or one section with `cargo bench -p tests --bench bramble waking`. Absolute figures depend
//! on the machine. Each ratio compares measurements from the same run.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    demo::{Demo, engine},
    following::StreamingResponse,
    process_usage::{resident, ticks},
};

const CONNECTIONS: [u32; 3] = [1, 16, 64];
const SECONDS: u64 = 1;
const ROUNDS: usize = 11;

/// The number of queued calls to send, and also the number of direct calls. `CLIENTS` calls are sent at once, to match
/// the queue's concurrency for `REPLICAS` replicas.
const CALLS: usize = 4_000;
const CLIENTS: usize = 4 * REPLICAS;
const REPLICAS: usize = 4;

/// The number of functions that are put to sleep and then called.
const SLEEPING_FUNCTIONS: usize = 40;

/// How long to wait until all replicas are frozen: 30 s of idle time, plus the time that freezing takes.
const FREEZE_DELAY: Duration = Duration::from_secs(45);

/// The results of one wrk run, and the resource usage of the processes between wrk and the function.
#[derive(Clone)]
struct Run {
    per_second: f64,
    p50: String,
    p99: String,
    cpu_us: f64,
}

fn wrk(url: &str, connections: u32, pids: &[i32]) -> Run {
    let before: u64 = pids.iter().map(|pid| ticks(*pid)).sum();
    let output = Command::new("wrk")
        .args([
            "-t1",
            "--latency",
            "-c",
            &connections.to_string(),
            "-d",
            &format!("{SECONDS}s"),
            url,
        ])
        .output()
        .expect("wrk is installed (apt-get install wrk)");
    let used = pids.iter().map(|pid| ticks(*pid)).sum::<u64>() - before;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(!text.contains("Non-2xx"), "{text}");
    let word = |line_start: &str, index: usize| {
        let line = text
            .lines()
            .map(str::trim)
            .find(|line| line.starts_with(line_start))
            .unwrap_or_default();
        line.split_whitespace().nth(index).unwrap_or("?").to_owned()
    };
    let per_second: f64 = word("Requests/sec:", 1).parse().unwrap_or(f64::NAN);
    let requests = per_second * SECONDS as f64;
    Run {
        per_second,
        p50: word("50%", 1),
        p99: word("99%", 1),
        cpu_us: used as f64 * 10_000.0 / requests,
    }
}

/// nginx as a plain reverse proxy, with two workers and keep-alive connections.
struct Nginx {
    child: Child,
    url: String,
    pids: Vec<i32>,
    _folder: tempfile::TempDir,
}

impl Nginx {
    fn start(upstream: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let path = folder.path().display();
        let config = format!(
            "daemon off; worker_processes 2; pid {path}/pid; error_log {path}/error.log;\n\
             events {{ worker_connections 1024; }}\n\
             http {{ access_log off; client_body_temp_path {path}/b; proxy_temp_path {path}/p; fastcgi_temp_path {path}/f;\n\
             uwsgi_temp_path {path}/u; scgi_temp_path {path}/s; keepalive_requests 100000000;\n\
             upstream f {{ server {upstream}; keepalive 128; keepalive_requests 100000000; }}\n\
             server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://f; proxy_http_version 1.1; proxy_set_header Connection \"\"; }} }} }}\n"
        );
        let file = folder.path().join("nginx.conf");
        fs::write(&file, config).unwrap();
        let child = Command::new("nginx")
            .arg("-c")
            .arg(&file)
            .stderr(Stdio::null())
            .spawn()
            .expect("nginx is installed (apt-get install nginx-light)");
        let url = format!("http://127.0.0.1:{port}/");
        thread::sleep(Duration::from_millis(500));
        let master = i32::try_from(child.id()).unwrap();
        let children = fs::read_to_string(format!("/proc/{master}/task/{master}/children")).unwrap();
        let pids = children
            .split_whitespace()
            .filter_map(|pid| pid.parse().ok())
            .collect();
        Self {
            child,
            url,
            pids,
            _folder: folder,
        }
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let pid = rustix::process::Pid::from_child(&self.child);
        _ = rustix::process::kill_process(pid, rustix::process::Signal::QUIT);
        _ = self.child.wait();
    }
}

fn median(mut runs: Vec<Run>) -> Run {
    runs.sort_by(|a, b| a.per_second.total_cmp(&b.per_second));
    runs.swap_remove(runs.len() / 2)
}

/// Deploys one replica of `echo`. Returns the replica's address, the function's URLs on the replica's node and on the
/// other node, and the nodes' pids.
fn deploy_echo(demo: &Demo) -> (String, [String; 2], Vec<i32>) {
    // With more replicas, each node would serve some calls locally and forward others.
    let labels = json!({"com.openfaas.scale.max": "1"});
    demo.deploy(json!({"service": "echo", "image": "bramble/echo:latest", "labels": labels}));
    let placement = demo.function("echo")["placements"][0].clone();
    let upstream = placement["address"].as_str().unwrap().to_owned();
    let replica_node = placement["node"].as_str().unwrap().to_owned();
    let other_node = demo
        .node_names()
        .into_iter()
        .find(|name| *name != replica_node)
        .unwrap();
    let url = |node: &str| {
        let address = fs::read_to_string(demo.node_file(node, "http")).unwrap();
        format!("{}/function/echo", address.trim())
    };
    let nodes: Vec<i32> = demo.node_names().iter().map(|name| demo.pid(name)).collect();
    (upstream, [url(&replica_node), url(&other_node)], nodes)
}

/// Compares the gateway with nginx, and with the program in `BRAMBLE_RELEASED` if that is set.
fn invocation_path() {
    let demo = Demo::builder().nodes(2).start();
    let (upstream, [local, hop], nodes) = deploy_echo(&demo);
    let nginx = Nginx::start(&upstream);
    let mut targets = vec![
        ("the function directly", format!("http://{upstream}/"), Vec::new()),
        ("nginx, 2 workers", nginx.url.clone(), nginx.pids.clone()),
        ("gateway, local replica", local, nodes.clone()),
        ("gateway, mutual-TLS hop", hop, nodes),
    ];
    let released = std::env::var_os("BRAMBLE_RELEASED")
        .map(|program| Demo::builder().nodes(2).program(program.as_ref()).start());
    if let Some((_, [local, hop], nodes)) = released.as_ref().map(deploy_echo) {
        targets.extend([
            ("released, local replica", local, nodes.clone()),
            ("released, mutual-TLS hop", hop, nodes),
        ]);
    }
    println!(
        "\nInvocation path ({} engine; wrk, 1 thread; median of {ROUNDS} rounds of {SECONDS} s, ways in turn)",
        engine()
    );
    println!(
        "{:<26} {:>4} {:>10} {:>9} {:>9} {:>13} {:>9}",
        "way", "conn", "requests/s", "p50", "p99", "CPU/request", "of nginx"
    );
    for connections in CONNECTIONS {
        let mut runs: Vec<Vec<Run>> = vec![Vec::new(); targets.len()];
        for _ in 0..ROUNDS {
            for (target, runs) in targets.iter().zip(&mut runs) {
                runs.push(wrk(&target.1, connections, &target.2));
            }
        }
        for ((target, _, pids), measured) in targets.iter().zip(&runs) {
            let run = median(measured.clone());
            let cpu = if pids.is_empty() {
                "–".to_owned()
            } else {
                format!("{:.0} µs", run.cpu_us)
            };
            // Compare within each round, because the machine's speed can vary between rounds.
            let rounds = measured.iter().zip(&runs[1]);
            let mut ratios: Vec<_> = rounds
                .map(|(measured, nginx)| measured.per_second / nginx.per_second)
                .collect();
            ratios.sort_by(f64::total_cmp);
            let ratio = 100.0 * ratios[ROUNDS / 2];
            println!(
                "{target:<26} {connections:>4} {:>10.0} {:>9} {:>9} {cpu:>13} {ratio:>7.0} %",
                run.per_second, run.p50, run.p99
            );
        }
    }
    assert_eq!(demo.function("echo")["placements"].as_array().unwrap().len(), 1);
    println!("\nMemory after this load");
    print_memory(&demo);
    if let Some(released) = &released {
        println!("The released program");
        print_memory(released);
    }
}

fn print_memory(demo: &Demo) {
    let leader = demo.leader();
    for name in demo.node_names() {
        let role = if name == leader {
            "with controller"
        } else {
            "without"
        };
        let pid = demo.pid(&name);
        let (total, anonymous) = (resident(pid, "VmRSS"), resident(pid, "RssAnon"));
        println!("{name:<18} {role:<16} {total:>6.1} MiB resident, of which {anonymous:>5.1} MiB its own");
    }
}

fn memory_at_rest() {
    let demo = Demo::start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    thread::sleep(Duration::from_secs(5));
    println!("\nMemory at rest (four nodes, one function)");
    print_memory(&demo);
}

/// Measures the load that open portal pages put on the leader while a class calls twenty functions.
fn open_pages() {
    let demo = Demo::start();
    for number in 0..20 {
        demo.deploy(json!({"service": format!("env{number}"), "image": "bramble/env:latest"}));
    }
    let leader = demo.leader();
    let (pid, client) = (demo.pid(&leader), demo.node_client(&leader));
    let session = demo.node_visitor(&leader).with_session("admin", &demo.password);
    println!("\nThe leader with open pages (four nodes, 20 functions, five calls a second)");
    for (count, path) in [(0, ""), (100, "/api/v1/show"), (100, "/api/v1/events")] {
        let pages: Vec<_> = (0..count).map(|_| session.follow(path)).collect();
        thread::sleep(Duration::from_secs(2));
        let received = || pages.iter().map(StreamingResponse::received).sum::<usize>();
        let (started, ticks_before, bytes_before) = (Instant::now(), ticks(pid), received());
        for number in 0..100 {
            client.get(&format!("/function/env{}", number % 20));
            thread::sleep(Duration::from_millis(200));
        }
        let seconds = started.elapsed().as_secs_f64();
        println!(
            "{count:>3} {path:<15} {:>5.1} % of a core {:>6.1} MiB its own {:>7.1} kB/s",
            (ticks(pid) - ticks_before) as f64 / seconds,
            resident(pid, "RssAnon"),
            (received() - bytes_before) as f64 / 1000.0 / seconds,
        );
    }
}

/// Compares the duration of the first call to a frozen function with that of the second call.
fn waking() {
    let demo = Demo::start();
    let client = demo.client();
    let names: Vec<String> = (0..SLEEPING_FUNCTIONS)
        .map(|number| format!("echo-{number}"))
        .collect();
    for name in &names {
        demo.deploy(json!({
            "service": name, "image": "bramble/echo:latest",
            "labels": {"com.openfaas.scale.zero": "true"}, "requests": {"memory": "16Mi"},
        }));
    }
    // Wait for a fixed time. Polling would not work, because the API reports a sleeping replica as ready.
    thread::sleep(FREEZE_DELAY);
    let measure_all = || {
        let time_call = |name: &String| {
            let started = Instant::now();
            assert_eq!(client.post(&format!("/function/{name}"), "x").status, 200);
            started.elapsed().as_secs_f64() * 1000.0
        };
        let mut times: Vec<f64> = names.iter().map(time_call).collect();
        times.sort_by(f64::total_cmp);
        (times[SLEEPING_FUNCTIONS / 2], times[SLEEPING_FUNCTIONS - 1])
    };
    println!(
        "\nFirst answer of a frozen function ({} engine, {SLEEPING_FUNCTIONS} functions)",
        engine()
    );
    let (first, second) = (measure_all(), measure_all());
    println!(
        "frozen    median {:>6.1} ms, longest {:>6.1} ms",
        first.0, first.1
    );
    println!(
        "awake     median {:>6.1} ms, longest {:>6.1} ms",
        second.0, second.1
    );
}

/// Compares the throughput of queued and direct calls, from the first request until the last call finishes.
fn queued_calls() {
    let demo = Demo::builder().nodes(3).controllers(3).start();
    let replicas = REPLICAS.to_string();
    let labels = json!({"com.openfaas.scale.min": replicas, "com.openfaas.scale.max": replicas});
    let client = demo.client();
    let deployment = json!({"service": "echo", "image": "bramble/echo:latest", "labels": labels});
    assert_eq!(client.post_json("/system/functions", &deployment).status, 202);
    demo.wait_for_ready("echo", REPLICAS);
    let per_second = |path: &str, status: u16| {
        let started = Instant::now();
        thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(|| {
                    for _ in 0..CALLS / CLIENTS {
                        assert_eq!(client.post(path, "Hello, bramble!").status, status);
                    }
                });
            }
        });
        demo.wait("an empty queue", || {
            (client.get("/api/v1/calls").json() == json!([])).then_some(())
        });
        CALLS as f64 / started.elapsed().as_secs_f64()
    };
    let (direct, queued) = (
        per_second("/function/echo", 200),
        per_second("/async-function/echo", 202),
    );
    println!(
        "\nQueued calls ({} engine, three controllers, {REPLICAS} replicas, {CLIENTS} clients)",
        engine()
    );
    println!("direct                 {direct:>6.0} calls/s");
    println!("queued                 {queued:>6.0} calls/s");
    println!("queued / direct        {:>6.2}", queued / direct);
}

fn main() {
    for program in ["/usr/bin/wrk", "/usr/sbin/nginx"] {
        assert!(
            Path::new(program).exists(),
            "{program} is missing: apt-get install wrk nginx-light"
        );
    }
    let sections: [(&str, fn()); 5] = [
        ("pages", open_pages),
        ("memory", memory_at_rest),
        ("waking", waking),
        ("queue", queued_calls),
        ("path", invocation_path),
    ];
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let all = !sections
        .iter()
        .any(|(name, _)| arguments.iter().any(|argument| argument == name));
    for (name, section) in sections {
        if all || arguments.iter().any(|argument| argument == name) {
            section();
        }
    }
}
