//! Tests call deadlines, and that each job and each new code version starts with fresh state.

use serde_json::json;
use tests::{
    classroom::{change, python},
    demo::{Demo, STEP_TIMEOUT, engine},
    http_client::Client,
};

fn start() -> (Demo, Client) {
    let demo = Demo::builder().nodes(1).start();
    let client = demo.client().with_timeout(STEP_TIMEOUT);
    (demo, client)
}

fn deploy(demo: &Demo, name: &str, runtime: &str, limit: &str, code: &str) {
    let file = match runtime {
        "python" => "handler.py",
        "javascript" => "handler.js",
        _ => "handler.sh",
    };
    demo.deploy(json!({
        "service": name, "labels": {"com.openfaas.scale.max": "1"}, "envVars": {"exec_timeout": limit},
        "source": {"runtime": runtime, "files": {file: code}},
    }));
    demo.wait_for_ready(name, 1);
}

/// Saves new source code for the function named `work`.
fn save(client: &Client, code: &str) {
    let path = "/api/v1/functions/openfaas-fn/work/source";
    change(client, "PUT", path, &json!({"files": {"handler.py": code}}));
}

#[test]
fn jobs_start_fresh_and_cannot_extend_a_call_forever() {
    let (demo, client) = start();
    each_job_has_fresh_interpreters_and_the_latest_code(&demo, &client);
    // This step comes last, because it lowers the time limit of all jobs.
    function_that_keeps_starting_jobs_times_out(&demo, &client);
}

fn function_that_keeps_starting_jobs_times_out(demo: &Demo, client: &Client) {
    change(client, "PUT", "/api/v1/job-limits", &json!({"time_limit_s": 2}));
    let code =
        "import bramble, time\nwhile True:\n try: bramble.map(time.sleep, [1])\n except Exception: pass";
    deploy(demo, "endless", "python", "3s", code);
    let client = client
        .clone()
        .with("x-bramble-job-limit", "9999")
        .with("x-bramble-time-left", "9999999")
        .with("x-bramble-deadline", "0 99999999999999 99999999999999");
    // Retry, because on a busy machine the call's own timeout may expire before the job time limit is used up.
    demo.wait("a call to use both limits", || {
        let response = client.get("/function/endless");
        assert_eq!(response.status, 504, "{}", response.text());
        response.text().contains("after 5s")
    });
}

fn wait_for_calls_to_end(demo: &Demo, client: &Client, max_calls: u64) {
    let path = format!("/api/v1/nodes/{}/metrics", demo.leader());
    demo.wait("all calls to end", || {
        let metrics = client.get(&path).text();
        let sum = |name: &str| -> u64 {
            let lines = metrics.lines().filter(|line| line.starts_with(name));
            lines
                .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
                .sum()
        };
        let started = sum("gateway_function_invocation_started");
        assert!(started < max_calls, "{started} calls");
        started > 0 && started == sum("gateway_function_invocation_total")
    });
}

fn each_job_has_fresh_interpreters_and_the_latest_code(demo: &Demo, client: &Client) {
    let code = "import bramble\ndef count(_):\n import sys\n sys.seen = getattr(sys, 'seen', 0) + 1\n return sys.seen\n\
        print([bramble.map(count, [0])[0] for _ in range(6)])";
    deploy(demo, "work", "python", "60s", code);
    assert_eq!(client.get("/function/work").text(), "[1, 1, 1, 1, 1, 1]\n");
    for round in 0..3 {
        save(client, &format!("def handle(req): return 'round {round}'"));
        let results = client.post("/map/work", "1\n".repeat(40)).text();
        assert_eq!(
            results.matches(&format!("round {round}")).count(),
            40,
            "{results}"
        );
    }
}

mod long {
    use super::*;

    #[test]
    fn nested_calls_inherit_the_deadline_unless_run_in_the_background() {
        let (demo, client) = start();
        let code = "set -- $Http_X_Bramble_Deadline\necho $(($3 - $1))";
        deploy(&demo, "inner", "shell", "3000s", code);
        for (name, runtime, code, seconds) in [
            (
                "py",
                "python",
                "import bramble\nprint(bramble.call('inner'))",
                1..70,
            ),
            (
                "js",
                "javascript",
                "module.exports = () => require('bramble').call('inner')",
                1..70,
            ),
            ("sh", "shell", "call inner '' & wait", 1..70),
            (
                "job",
                "python",
                "import bramble\nbramble.map(abs, [1])\nprint(bramble.call('inner'))",
                500..670,
            ),
            (
                "background",
                "shell",
                "call inner '' >$TMPDIR/ms 2>&1 & wait; cat $TMPDIR/ms",
                3000..3700,
            ),
        ] {
            deploy(
                &demo,
                name,
                runtime,
                "60s",
                &code.replace("$TMPDIR", "${TMPDIR:-/tmp}"),
            );
            let forger = client
                .clone()
                .with("x-bramble-deadline", "0 99999999999999 99999999999999");
            let ms = forger.get(&format!("/function/{name}")).text();
            assert!(
                ms.trim()
                    .parse()
                    .is_ok_and(|ms: u64| seconds.contains(&(ms / 1000))),
                "{name}: {ms}"
            );
        }
    }

    #[test]
    fn recursive_calls_stop_when_the_outermost_call_times_out() {
        let (demo, client) = start();
        // Without a shared deadline, this makes about 2,000 calls instead of about 30. A wider tree would overload the
        // node, and the time that a request spends in a socket does not count towards its deadline.
        let code = "const bramble = require('bramble');\nmodule.exports = async (event) => {\n\
            if (event.path === '/warm') return 'warm';\n\
            await new Promise((done) => setTimeout(done, 700));\n\
            await Promise.all([1, 2].map(() => bramble.call('tree')));\n};";
        deploy(&demo, "tree", "javascript", "2s", code);
        demo.wait("the interpreter", || {
            client.get("/function/tree/warm").text() == "warm"
        });
        assert_eq!(client.get("/function/tree").status, 504);
        wait_for_calls_to_end(&demo, &client, 600);
    }

    #[test]
    fn endless_recursion_is_cancelled_and_finite_recursion_finishes() {
        let (demo, client) = start();
        let code = "const { call } = require('bramble');\nmodule.exports = async ({ path }) => {\n\
            if (path === '/') return Promise.all([1, 2, 3, 4].map(() => call('tree')));\n\
            if (path === '/catch') return call('tree').catch(() => call('tree/10'));\n\
            const n = Number(path.slice(1));\n\
            const parts = n < 2 ? [n] : await Promise.all([1, 2].map((less) => call(`tree/${n - less}`)));\n\
            return String(parts.reduce((sum, part) => sum + Number(part), 0));\n};";
        deploy(&demo, "tree", "javascript", "120s", code);
        let error = client.get("/function/tree").text();
        assert!(error.contains("calls itself"), "{error}");
        // On an overloaded machine, no branch gets ahead, and the tree grows to the limit of 1,000 concurrent calls.
        wait_for_calls_to_end(&demo, &client, 3000);
        assert_eq!(client.get("/function/tree/catch").text(), "55");
    }

    #[test]
    fn new_code_version_works_after_the_old_version_filled_tmp() {
        let (demo, client) = start();
        deploy(&demo, "work", "python", "60s", "print('new')");
        let prelude = "import os, subprocess\ntmp = os.environ.get('TMPDIR', '/tmp')\n";
        let corrected = "def handle(req):\n \
            subprocess.check_call(['dd', 'if=/dev/zero', f'of={tmp}/new', 'bs=1k', 'count=10'])\n \
            return subprocess.check_output(['ls', tmp], text=True)";
        // The temporary folder has a size limit only in containers, so do not try to fill it with the process engine.
        let (count, status) = if engine() == "docker" {
            (1_000_000, 500)
        } else {
            (10, 200)
        };
        for mistake in [
            "open(f'{tmp}/{i}', 'w').close()",
            "open(f'{tmp}/large', 'a').write('x' * 100000)",
        ] {
            save(&client, &format!("{prelude}for i in range({count}): {mistake}"));
            let response = demo.wait("the mistake to run", || {
                Some(client.get("/function/work")).filter(|response| response.text() != "new\n")
            });
            assert_eq!(response.status, status, "{}", response.text());
            save(&client, &format!("{prelude}{corrected}"));
            demo.wait("the correction to work", || {
                client.get("/function/work").text() == "new\n"
            });
        }
    }

    #[test]
    fn job_started_by_a_teacher_exempts_a_function_from_the_lesson_pause() {
        let (demo, client) = start();
        let (lesson, _) = demo.open_lesson(1);
        let function = python("race", "pupil-1", "import bramble\nprint(bramble.map(abs, [-1]))");
        change(&client, "POST", "/system/functions", &function);
        change(
            &client,
            "PUT",
            &format!("{lesson}/pause"),
            &json!({"paused": true}),
        );
        let call = || client.get("/function/race.pupil-1").text();
        demo.wait("the pause", || call().contains("is paused"));
        change(&client, "POST", "/map/race.pupil-1", &json!([]));
        demo.wait("the program to run", || call() == "[1]\n");
    }
}
