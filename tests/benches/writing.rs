//! Benchmarks functions deployed from source code: the time from save to response, the memory of a Python replica, call
//! latency against one process per call, and build time against `docker build`.
//!
//! Run it with `make bench`. Absolute figures depend on the machine. Each ratio compares measurements from the same
//! run.

use std::{
    fs,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tar::{Builder, Header};
use tests::{
    classroom::docker,
    demo::{Demo, engine},
    http_client::Client,
};

const SAVES: usize = 31;
const CALLS: usize = 200;
const BUILDS: usize = 7;

/// How long a replica is left idle before its memory is measured.
const IDLE_TIME: Duration = Duration::from_secs(15);

/// Runs `index.py` for each call, like OpenFaaS's `python3` template. The code contains no spaces, because the watchdog
/// splits commands on them.
const PER_CALL_COMMAND: &str = "python3 -c exec(open('/home/app/function/'+open('/home/app/function/current').read().split()[0]+'/index.py').read())";

const INDEX: &str = r#"
import sys

sys.path.insert(0, "/home/app/function/" + open("/home/app/function/current").read().split()[0])
import handler

print(handler.handle(sys.stdin.read()), end="")
"#;

fn median(mut times: Vec<Duration>) -> f64 {
    times.sort();
    times[times.len() / 2].as_secs_f64() * 1000.0
}

/// Returns the files of a function that responds with `word`.
fn files(word: &str) -> Value {
    json!({"handler.py": format!("def handle(req):\n    return '{word}'\n"), "index.py": INDEX})
}

/// Saves new code, and returns the time until its first response.
fn save(client: &Client, word: &str) -> Duration {
    let started = Instant::now();
    let path = "/api/v1/functions/openfaas-fn/hello/source";
    let saved = client.send("PUT", path, json!({"files": files(word)}).to_string());
    let version = saved.json()["version"].to_string();
    let caller = client.clone().with("x-function-version", &version);
    assert_eq!(caller.get("/function/hello").text(), word);
    started.elapsed()
}

/// Saves new code, and returns the time until a call that asks for no version sees it.
fn save_for_everyone(client: &Client, word: &str) -> Duration {
    let started = Instant::now();
    let path = "/api/v1/functions/openfaas-fn/hello/source";
    let saved = client.send("PUT", path, json!({"files": files(word)}).to_string());
    assert_eq!(saved.status, 200, "{}", saved.text());
    // A pause between the calls would be part of the result.
    while client.get("/function/hello").text() != word {
        assert!(started.elapsed() < wait::LIMIT, "the new code never responded");
    }
    started.elapsed()
}

fn call(client: &Client, function: &str) -> Duration {
    let started = Instant::now();
    let response = client.get(&format!("/function/{function}"));
    assert_eq!(response.text(), "hello", "{function}");
    started.elapsed()
}

fn python() {
    let demo = Demo::start();
    let client = demo.client();
    let source = json!({"runtime": "python", "files": files("hello")});
    demo.deploy(json!({"service": "hello", "source": source}));
    demo.deploy(json!({
        "service": "each", "source": source, "envProcess": PER_CALL_COMMAND, "envVars": {"mode": "serializing"},
    }));
    call(&client, "hello");
    sleep(IDLE_TIME);
    let status = client.get("/system/function/hello?usage=1").json();
    let memory = status["usage"]["totalMemoryBytes"].as_f64().unwrap_or(f64::NAN);

    println!("\nA function in Python ({} engine, four nodes)", engine());
    println!(
        "a replica at rest                     {:>6.1} MiB",
        memory / 1_048_576.0
    );
    let ordinary = (0..SAVES).map(|round| save_for_everyone(&client, &format!("everyone-{round}")));
    let ordinary = median(ordinary.collect());
    let mut saves: Vec<Duration> = (0..SAVES)
        .map(|round| save(&client, &round.to_string()))
        .collect();
    saves.push(save(&client, "hello"));
    println!("saved until it answers, median        {:>6.1} ms", median(saves));
    println!("saved until any call sees it, median  {ordinary:>6.1} ms");
    let [reused, per_call] =
        ["hello", "each"].map(|name| median((0..CALLS).map(|_| call(&client, name)).collect()));
    println!("a call, median                        {reused:>6.1} ms");
    println!("a call with a process of its own      {per_call:>6.1} ms");
    println!("of its own / kept                     {:>6.1}", per_call / reused);
}

fn dockerfile(round: usize, builder: &str) -> String {
    format!("FROM bramble/sh\nENV built={builder}-{round}\nCOPY Dockerfile /\n")
}

/// Returns the request that `faas-cli` sends for this Dockerfile.
fn request(dockerfile: &str) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let config = r#"{"image": "bench-ours"}"#;
    for (name, text) in [
        ("com.openfaas.docker.config", config),
        ("context/Dockerfile", dockerfile),
    ] {
        let mut header = Header::new_ustar();
        header.set_mode(0o644);
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, name, text.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

fn builds() {
    let demo = Demo::builder().nodes(1).start();
    let folder = tempfile::tempdir().unwrap();
    let (mut bramble_time, mut docker_time) = (Vec::new(), Vec::new());
    for round in 0..=BUILDS {
        let archive = request(&dockerfile(round, "bramble"));
        let started = Instant::now();
        let response = demo.client().post("/build", archive);
        assert_eq!(response.status, 200, "{}", response.text());
        bramble_time.push(started.elapsed());
        fs::write(folder.path().join("Dockerfile"), dockerfile(round, "docker")).unwrap();
        let started = Instant::now();
        docker(&["build", "--tag", "bench-theirs", folder.path().to_str().unwrap()]);
        docker_time.push(started.elapsed());
    }
    // Skip the first round, which built the base image.
    let [bramble_time, docker_time] = [bramble_time, docker_time].map(|times| median(times[1..].to_vec()));
    println!("\nA build of two steps (median of {BUILDS})");
    println!("bramble                {bramble_time:>6.0} ms");
    println!("docker build           {docker_time:>6.0} ms");
    println!("bramble / docker build {:>6.2}", bramble_time / docker_time);
    docker(&["image", "rm", "bench-ours", "bench-theirs"]);
}

fn main() {
    python();
    if engine() == "docker" {
        builds();
    }
}
