//! `bramble.map` in Python and JavaScript, on whole brambles.

mod differential;

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    demo::Demo,
};

/// Runs test programs in a function with a single replica. That replica both starts each job and acts as its only
/// worker.
struct Editor {
    demo: Demo,
    file: &'static str,
}

impl Editor {
    fn new(runtime: &str, file: &'static str) -> Self {
        let demo = Demo::builder().nodes(1).start();
        demo.deploy(json!({"service": "work", "labels": {"com.openfaas.scale.max": "1"}, "source": {"runtime": runtime, "files": {file: "1"}}}));
        Self { demo, file }
    }

    fn run(&self, code: &str, timeout_s: u64) -> Option<String> {
        self.run_files(&json!({self.file: code}), "3\n", timeout_s)
    }

    fn run_files(&self, files: &Value, input: &str, timeout_s: u64) -> Option<String> {
        let client = self.demo.client();
        let files = json!({"files": files}).to_string();
        let version = client
            .send("PUT", "/api/v1/functions/openfaas-fn/work/source", files)
            .json()["version"]
            .to_string();
        let client = client
            .with("x-function-version", &version)
            .with_timeout(Duration::from_secs(timeout_s));
        Some(
            client
                .try_send("POST", "/function/work", input.to_owned())?
                .text(),
        )
    }

    fn check(&self, prelude: &str, cases: &[(&str, &str)]) {
        let failures = cases.iter().filter_map(|(code, expected)| {
            let output = self.run(&format!("{prelude}\n{code}"), 120).unwrap();
            (!output.contains(expected)).then(|| format!("{code}\nexpected: {expected}\ngot: {output}\n"))
        });
        let failures: String = failures.collect();
        assert!(failures.is_empty(), "{failures}");
    }

    fn wait_for_cancellation(&self) {
        self.demo.wait("the job to be cancelled", || {
            (newest_job(&self.demo)["state"] == "cancelled").then_some(())
        });
    }
}

fn newest_job(demo: &Demo) -> Value {
    demo.client().get("/api/v1/jobs").json()[0].take()
}

const PYTHON: &[(&str, &str)] = &[
    (
        "bramble.Executor().map(abs, [1], chunksize=2)",
        "Remove `chunksize`",
    ),
    (
        "import random\nrng = random.Random()\nbramble.map(lambda _: rng.random(), [1])",
        "would give the same numbers",
    ),
    (
        "k = int(input())\nprint(bramble.map(lambda a, b: a * k + b, range(5), iter(range(9)), chunksize=2), bramble.kv.add('runs'))",
        "[0, 4, 8, 12, 16] 1",
    ),
    (
        "def handle(text):\n def add(n): return n + int(text)\n return str(bramble.map(add, bramble.map(add, [1])))",
        "[7]",
    ),
    (
        "print(bramble.map(lambda x: x, [b'\\xff', {'a': (None, 10 ** 20)}, 'ü']), bramble.map(abs, iter([])))",
        "[b'\\xff', {'a': (None, 100000000000000000000)}, 'ü'] []",
    ),
    (
        "import functools\n@functools.cache\ndef fib(n): return n if n < 2 else fib(n - 1) + fib(n - 2)\nprint(bramble.map(fib, [50]))",
        "[12586269025]",
    ),
    (
        "import dataclasses, urllib.parse\n@dataclasses.dataclass\nclass P:\n x: str\nprint(bramble.map(lambda x: urllib.parse.quote(P(x).x), [' ']))",
        "['%20']",
    ),
    (
        "from random import random\nprint(bramble.map(lambda _: random(), [0]) != [random()])",
        "True",
    ),
    (
        "print(bramble.map(lambda n: sum(bramble.map(abs, range(n))), [3, 4]))",
        "[3, 6]",
    ),
    (
        "print(len(b''.join(bramble.map(bytes.upper, [b'a' * 200000] * 50))))",
        "10000000",
    ),
    (
        "def f(n):\n return 1 / n\nbramble.map(f, [2, 1, 0], chunksize=2)",
        "handler.py, line 3: a number cannot be divided by zero.",
    ),
    (
        "print(bramble.map(lambda n: 1 / n, [2, 1, 0], chunksize=2, return_exceptions=True)[2].message)",
        "item 2 (`0`) failed in line 2 of handler.py: ZeroDivisionError",
    ),
    (
        "def f(n):\n raise ValueError('odd')\nbramble.map(f, [7])",
        "handler.py, line 3: item 0 (`7`) failed: ValueError: odd",
    ),
    (
        "def is_prime(n): pass\ndef f(n): return is_prim(n)\nbramble.map(f, [1])",
        "line 3: `is_prim` is not defined. Did you mean `is_prime`?",
    ),
    (
        "def f(n): pass\nbramble.map(f(), [1])",
        "Remove the brackets after `f`",
    ),
    ("bramble.map(lambda n: exit(), [1])", "cannot end the program"),
    (
        "import os\nos.environ['map_mode'] = 'plain'\nbramble.map(abs, [1])",
        "Remove the variable",
    ),
    (
        "import random\nbramble.map(random.seed, [7])\nprint(bramble.map(lambda _: random.random(), [0]) != [random.Random(7).random()])",
        "True",
    ),
    // Fast items are sent in batches. A slow item, a large result or a crash ends a batch early.
    (
        "def f(n):\n time.sleep(0.6 * (n == 5))\n return str(n) * (400000 if 6 < n < 10 else 1)\nprint(bramble.map(f, range(60)) == list(map(f, range(60))))",
        "True",
    ),
    (
        "import os\nfound = bramble.map(lambda n: os._exit(1) if n == 9 else n, range(60), return_exceptions=True)\nprint([n for n in range(60) if found[n] != n])",
        "[9]",
    ),
    (
        "a, b = bramble.map(int, ['x', '1'], return_exceptions=True)\nprint(isinstance(a, ValueError), a.index, b)",
        "True 0 1",
    ),
    (
        "f = open(__file__)\nbramble.map(lambda n: f.read(), [1])",
        "cannot be sent to other Pis",
    ),
    ("bramble.map(abs, [1], nodes=0)", "`nodes` must be"),
    (
        "with bramble.Executor(2) as pool:\n print(list(pool.map(abs, range(-3, 0))), pool.submit(int, 'f', base=16).result(), pool.submit(int, '').exception().index)",
        "[3, 2, 1] 15 4",
    ),
    // The job item times out after ten seconds, but the program that started the job keeps running.
    (
        "def f(n):\n while n: time.sleep(1)\nprint(bramble.map(f, [1, 0], return_exceptions=True))",
        "line 3: this was still running after 10s and was stopped. If an item needs longer, raise the time limit `exec_timeout`. Otherwise, check for an infinite loop.'), None]",
    ),
    (
        "def handle(text):\n return str(len(bramble.map(time.sleep, [1] * 11)) * 7)",
        "77",
    ),
];

const JAVASCRIPT: &[(&str, &str)] = &[
    (
        "const N = 3;\nmodule.exports = async () => {\n const all = Array.of(0, N);\n for (let i = 1; i < N; i++) { all.push(i); }\n return (await bramble.map((n) => n * N, all)).join();\n};",
        "0,9,3,6",
    ),
    (
        "const k = Number(input());\nfunction times(n) { return n * k; }\nconst all = await bramble.map((n) => times(n) + 1, [1, 2, 3], {chunkSize: 2});\nconsole.log(all.join(), await bramble.kv.add('runs'));",
        "4,7,10 1",
    ),
    (
        "import {createHash} from 'node:crypto';\nconst hash = (data) => createHash('md5').update(data).digest();\nexport default async () => (await bramble.map(hash, [Buffer.from('a')]))[0].toString('hex');",
        "0cc175b9c0",
    ),
    (
        "const fib = (n) => n < 2 ? n : fib(n - 1) + fib(n - 2);\nconsole.log(JSON.stringify(await bramble.map((n) => bramble.map(fib, [n, 10]), [5])));",
        "[[5,55]]",
    ),
    (
        "function f(n) {\n if (!n) throw new Error('zero');\n}\nawait bramble.map(f, [1, 0]);",
        "handler.js, line 3: item 1 (`0`) failed in line 3 of handler.js: zero",
    ),
    (
        "const [a, b] = await bramble.map((n) => Number(1n / BigInt(n)), [0, 1], {returnErrors: true});\nconsole.log(a instanceof bramble.Error, a.index, b);",
        "true 0 1",
    ),
    (
        "const k = 1;\nmodule.exports = async () => {\n const k = 2;\n return bramble.map((n) => n * k, [1]);\n};",
        "`k` cannot be sent",
    ),
    (
        "await bramble.map((n) => n, [new WeakSet()]);",
        "`WeakSet` cannot be an item",
    ),
    (
        "await bramble.map((n) => n, [1], {chunksize: 2});",
        "invalid option `chunksize`",
    ),
    (
        "const nap = () => new Promise((done) => setTimeout(done, 1000));\nmodule.exports = async () => (await bramble.map(nap, Array(11).fill(0))).length * 7;",
        "77",
    ),
];

mod long {
    use super::*;

    #[test]
    fn map_job_started_by_a_pupil_runs_on_all_four_nodes() {
        let demo = Demo::start();
        demo.open_lesson(1);
        let code = "import bramble\ndef square(n):\n    return n * n\nsquares = bramble.map(square, range(200))\nprint(sum(squares))";
        let client = demo.client().with_timeout(Duration::from_secs(180));
        change(
            &client,
            "POST",
            "/system/functions",
            &python("squares", "pupil-1", code),
        );
        // On a busy machine, the first runs may finish before all workers have started.
        demo.wait("a run that uses all nodes", || {
            assert_eq!(client.get("/function/squares.pupil-1").text(), "2646700\n");
            let job = client
                .get(&format!(
                    "/api/v1/jobs/{}",
                    newest_job(&demo)["id"].as_str().unwrap()
                ))
                .json();
            let nodes: BTreeSet<_> = job["spans"]
                .as_array()
                .unwrap()
                .iter()
                .map(|span| span["node"].as_str())
                .collect();
            nodes.len() == 4
        });
    }

    #[test]
    fn python_map_captures_variables_and_explains_errors() {
        let editor = Editor::new("python", "handler.py");
        editor.check("import bramble, time", PYTHON);
        editor.check(
            "import bramble",
            &[("print(sum(bramble.map(abs, range(int(input())))))", "3")],
        );
        assert_eq!(
            editor.demo.client().post("/map/work", "[5]").json()["result"],
            "10\n"
        );
        assert_eq!(
            newest_job(&editor.demo)["started_by"],
            "admin",
            "a nested map does not start another job"
        );
        assert_eq!(
            editor.run("import bramble, time\nbramble.map(time.sleep, [1] * 500)", 8),
            None
        );
        editor.wait_for_cancellation();
    }

    #[test]
    fn javascript_map_captures_variables_and_explains_errors() {
        Editor::new("javascript", "handler.js").check("const bramble = require('bramble');", JAVASCRIPT);
    }
}
