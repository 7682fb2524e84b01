//! Tests scripts, which have no handler and run from top to bottom on every call.

use std::thread;

use super::super::{UserFunction, outcome};
use super::{start, wait_for_log};

#[test]
fn script_output_becomes_the_response() {
    let function = UserFunction::javascript("");
    assert_eq!(outcome(&function.running.get("")), (200, "", String::new()));
    let cases = [
        ("console.log('Hello')", "Hello\n"),
        (
            "const depth = (n) => n && 1 + depth(n - 1); alert(depth(900))",
            "900\n",
        ),
        ("console.log(input(), input('Age? '))", "Age? 12\nAda 12\n"),
        ("console.log(`<b>${input('Name? ')}</b>`)", "<b>Ada</b>\n"),
        (
            "alert([prompt(), prompt(), prompt()].map(String))",
            "Ada,12,null\n",
        ),
        ("const input = 1, prompt = 2; console.log(input + prompt)", "3\n"),
        ("console.error('log'); process.stdout.write('a')", "a"),
        ("setTimeout(() => console.log(2), 5); console.log(1)", "1\n2\n"),
        ("clearTimeout(setTimeout(() => {}, 1e6)); console.log(1)", "1\n"),
        ("console.log(await kv.add('n'))", "1\n"),
        (
            "const dice = require('./dice'); console.log(await dice.sides)",
            "6\n",
        ),
        (
            "import dice from './dice.js'; console.log(await dice.sides)",
            "6\n",
        ),
        (
            "// module.exports = () => 1\nconsole.log('export default 1')",
            "export default 1\n",
        ),
        (
            "module.exports = { a: 1 }; if (require.main === module) console.log(1)",
            "1\n",
        ),
        (
            "console.log(1); try { process.exit() } finally { console.log(2) }",
            "1\n",
        ),
        (
            "setInterval(async () => { console.log(1); await 0; process.exit(0) }, 1)",
            "1\n",
        ),
        (
            "console.log(process.env.Http_Method, process.env.Http_Query)",
            "POST a=1\n",
        ),
        (
            "input(); console.log(require('fs').readFileSync(0, 'utf8'))",
            "12\n",
        ),
        (
            "process.stdin.on('data', (data) => console.log(data.length)).on('end', () => alert('end'))",
            "7\nend\n",
        ),
        (
            "const lines = require('readline').createInterface({ input: process.stdin, output: process.stdout });\n\
             lines.question('Name? ', (name) => { console.log(name); lines.close(); });",
            "Name? Ada\n",
        ),
        (
            "import { createInterface } from 'node:readline/promises';\n\
             const lines = createInterface({ input: process.stdin });\n\
             console.log(await lines.question(''));\n\
             for await (const line of lines) console.log(line);",
            "Ada\n12\n",
        ),
        (
            "require('readline').createInterface(process.stdin).on('line', alert).on('close', () => alert('end'))",
            "Ada\n12\nend\n",
        ),
    ];
    for (version, (code, expected)) in (2..).zip(cases) {
        function.save(
            version,
            &[("handler.js", code), ("dice.js", "exports.sides = 6;")],
        );
        let response = function.running.post("/?a=1", b"Ada\r\n12");
        assert_eq!(outcome(&response), (200, "", expected.to_owned()), "{code}");
    }
}

#[test]
fn script_runs_once_per_call_and_not_at_load_time() {
    let function = UserFunction::javascript("kv.add('runs').then(console.log)");
    for runs in ["1\n", "2\n"] {
        assert_eq!(function.running.get("").text(), runs);
    }
}

#[test]
fn concurrent_calls_of_a_script_share_no_input_output_or_variables() {
    let script = r#"
const seen = require("./seen");
globalThis.all ??= [];
all.push(input());
seen.push(process.env.Http_Query);
console.log(input());
await kv.add("arrived");
while ((await kv.get("arrived")) < 4) await new Promise((done) => setTimeout(done, 10));
console.log(all.join(), seen.join(), input());
"#;
    let function = start(
        &[],
        &[("handler.js", script), ("seen.js", "module.exports = [];")],
    );
    thread::scope(|scope| {
        // Send more calls than a replica can run concurrently.
        for number in 0..36 {
            let function = &function;
            scope.spawn(move || {
                let body = format!("a{number}\nb{number}\nc{number}\n");
                let response = function.running.post(&format!("/?{number}"), body.as_bytes());
                assert_eq!(
                    response.text(),
                    format!("b{number}\na{number} {number} c{number}\n")
                );
            });
        }
    });
}

#[test]
fn time_and_output_limits_stop_a_script_and_report_the_line() {
    let script = r#"const task = input();
console.log("started", task);
if (task === "wait") await new Promise((done) => setTimeout(done, 1e6));
if (task === "print") while (true) try { console.log("x".repeat(1 << 20)); } catch {}
if (task === "loop") while (true) Math.abs(1);
"#;
    let function = start(&[], &[("handler.js", script)]);
    for (task, timeout, status, line, message) in [
        ("wait", "2s", 504, 3, "the function was still waiting after 2s"),
        ("print", "60s", 500, 4, "the script printed more than 16 MiB"),
        ("loop", "2s", 504, 5, "this was still running after 2s"),
    ] {
        assert_eq!(function.running.post("", b"nothing").text(), "started nothing\n");
        let response = function
            .running
            .request("POST", "", &[("X-Timeout", timeout)], task.as_bytes());
        let (actual_status, location, text) = outcome(&response);
        assert_eq!(
            (actual_status, location),
            (status, &*format!("handler.js:{line}")),
            "{text}"
        );
        assert!(text.contains(message), "{text}");
    }
    let log = wait_for_log(&function, "started loop");
    assert!(log.contains("started wait") && !log.contains("started nothing"));
}
