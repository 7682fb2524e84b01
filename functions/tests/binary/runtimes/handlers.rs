//! Tests of the requests that handlers receive and the responses that they can return.

use serde_json::json;

use super::UserFunction;

#[test]
fn python_handler_reads_request_and_sets_status_headers_and_body() {
    let function = UserFunction::python(
        r#"
import os

def handle(event, context):
    said = [event.method, event.path, event.query["c"], event.headers["x-lesson"], event.body.decode(), os.environ["Greeting"]]
    return {"statusCode": 201, "headers": {"X-Answer": "yes"}, "body": said}
"#,
    );
    let response = function
        .running
        .request("PUT", "/a%20b?c=%C3%BC+d", &[("X-Lesson", "7")], b"text");
    assert_eq!(
        (response.status, response.headers["x-answer"].as_str()),
        (201, "yes"),
        "{}",
        response.text()
    );
    assert_eq!(response.headers["content-type"], "application/json");
    let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(body, json!(["PUT", "/a b", "ü d", "7", "text", "hello"]));
}

#[test]
fn python_supports_openfaas_style_and_plain_imports() {
    for (file, import) in [
        ("dice.py", "from . import dice"),
        ("dice.py", "from function import dice"),
        ("dice.py", "import dice"),
        ("function.py", "import function as dice"),
    ] {
        let handler = format!("{import}\ndef handle(event, context):\n    return dice.SIDES\n");
        let function = UserFunction::start(
            "python",
            "60s",
            &[("handler.py", &handler), (file, "SIDES = 6\n")],
        );
        assert_eq!(function.running.get("").text(), "6", "{import}");
    }
}

#[test]
fn query_parsing_matches_openfaas_templates() {
    let call = |function: UserFunction| function.running.request("GET", "/?a=1&a=2&b=x", &[], b"").text();
    let python = r#"
def handle(event, context):
    query = event.query
    return [query.get("a", type=int), query.get("b", default=0, type=int), query.getlist("a"), query.to_dict()]
"#;
    assert_eq!(
        call(UserFunction::python(python)),
        r#"[1, 0, ["1", "2"], {"a": "1", "b": "x"}]"#
    );
    let javascript = UserFunction::javascript("module.exports = (event) => event.query");
    assert_eq!(call(javascript), r#"{"a":["1","2"],"b":"x"}"#);
}

#[test]
fn python_accepts_the_classic_handler_signature() {
    let function = UserFunction::python("def handle(req):\n    return req.upper()\n");
    let response = function.running.post("", "grüße".as_bytes());
    assert_eq!((response.status, response.text().as_str()), (200, "GRÜSSE"));
    assert_eq!(response.headers["content-type"], "text/plain; charset=utf-8");
}

#[test]
fn javascript_handler_reads_request_and_sets_status_headers_and_body() {
    let function = UserFunction::javascript(
        r#"
module.exports = async (event, context) => {
  const said = [event.method, event.path, event.query.c, event.headers["x-lesson"], event.body, process.env.Greeting];
  return context.status(201).headers({ "X-Answer": "yes" }).succeed(said);
};
"#,
    );
    let response = function
        .running
        .request("PUT", "/a%20b?c=%C3%BC+d", &[("X-Lesson", "7")], b"text");
    assert_eq!(
        (response.status, response.headers["x-answer"].as_str()),
        (201, "yes"),
        "{}",
        response.text()
    );
    let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(body, json!(["PUT", "/a b", "ü d", "7", "text", "hello"]));
}

#[test]
fn javascript_handler_can_return_a_value_or_use_a_callback() {
    let function = UserFunction::javascript("module.exports = (event) => event.body.name");
    let headers = [("Content-Type", "application/json")];
    assert_eq!(
        function
            .running
            .request("POST", "", &headers, br#"{"name": "Ada"}"#)
            .text(),
        "Ada"
    );

    let with_callback = "module.exports = (event, context, callback) => { setTimeout(() => callback(undefined, { done: true }), 1); }";
    function.save(2, &[("handler.js", with_callback)]);
    assert_eq!(function.running.get("").text(), r#"{"done":true}"#);

    function.save(
        3,
        &[("handler.js", "module.exports = () => new Uint8Array([255, 0])")],
    );
    let response = function.running.get("");
    assert_eq!(
        (response.headers["content-type"].as_str(), response.body),
        ("application/octet-stream", vec![255, 0])
    );
}

#[test]
fn javascript_provides_common_web_apis() {
    let function = UserFunction::javascript(
        r#"
module.exports = async () => {
  const url = new URL("../x?a=1", process.env.kv_url + "/y/z");
  url.searchParams.set("b", "ü");
  const missing = await fetch(new URL("kv/nothing", process.env.kv_url));
  const text = new TextDecoder().decode(new TextEncoder().encode("ü"));
  return [url.pathname + url.search, missing.status, await missing.text(), text];
};
"#,
    );
    let response = function.running.get("");
    let body: serde_json::Value =
        serde_json::from_slice(&response.body).unwrap_or_else(|_| json!(response.text()));
    assert_eq!(body, json!(["/kv/x?a=1&b=%C3%BC", 404, "nothing\n", "ü"]));
}

#[test]
fn fetch_drops_credentials_when_redirected_to_another_origin() {
    let function = UserFunction::javascript(
        r#"
const headers = { Authorization: "s3cret", Cookie: "s3cret", "X-Lesson": "one" };
module.exports = async (event) => (await fetch(String(event.body), { headers })).text();
"#,
    );
    let (first, second) = (crate::servers::http(), crate::servers::http());
    for (port, secrets) in [(first, 2), (second, 0)] {
        let url = format!("http://127.0.0.1:{first}/to/{port}");
        let echoed = function.running.post("", url.as_bytes()).text();
        assert!(echoed.contains(": one"), "{echoed}");
        assert_eq!(echoed.matches("s3cret").count(), secrets, "{echoed}");
    }
}

#[test]
fn shell_script_reads_the_body_and_prints_the_response() {
    let script = r#"# Greets.
name=$(cat)
for word in "$Greeting" nobody "$name"; do
  if [ "$word" != nobody ]; then echo "$word"; fi
done | tr a-z A-Z >"$TMPDIR/said"
cat "$TMPDIR/said" more.txt
echo "$Http_Method $Http_Path"
"#;
    let function = UserFunction::start("shell", "60s", &[("handler.sh", script), ("more.txt", "more\n")]);
    assert_eq!(
        function.running.post("/a", b"Ada").text(),
        "HELLO\nADA\nmore\nPOST /a\n"
    );
    // Windows line endings also work.
    function.save(2, &[("handler.sh", "if true; then\r\n  echo fine\r\nfi\r\n")]);
    assert_eq!(function.running.get("").text(), "fine\n");
}

#[test]
fn function_can_consist_of_several_files() {
    let python = [
        (
            "handler.py",
            "import json\nfrom games import dice\n\ndef handle(req):\n    return dice.roll() + json.load(open('data.json'))\n",
        ),
        ("games/dice.py", "def roll():\n    return 4\n"),
        ("data.json", "5"),
    ];
    assert_eq!(
        UserFunction::start("python", "60s", &python)
            .running
            .get("")
            .text(),
        "9"
    );
    let javascript = [
        (
            "handler.js",
            "const dice = require('./games/dice');\nmodule.exports = () => dice.roll() + require('./data.json');\n",
        ),
        (
            "games/dice.js",
            "const { side } = require('../side');\nexports.roll = () => side;\n",
        ),
        (
            "side.js",
            "exports.side = Number(require('fs').readFileSync('data.json', 'utf8')) - 1;\n",
        ),
        ("data.json", "5"),
    ];
    assert_eq!(
        UserFunction::start("javascript", "60s", &javascript)
            .running
            .get("")
            .text(),
        "9"
    );
}

#[test]
fn kv_store_works_in_python_and_javascript() {
    let python = UserFunction::python(
        r#"
from bramble import kv

def handle(event, context):
    kv.set("a/b ü", {"x": [1, None]})
    kv.add("visits")
    found = [kv.get("a/b ü"), kv.get("nothing"), kv.get("nothing", 7), kv.add("visits", 5), kv.keys("a")]
    kv.delete("a/b ü")
    return found + [kv.keys()]
"#,
    );
    let javascript = UserFunction::javascript(
        r#"
module.exports = async () => {
  await kv.set("a/b ü", { x: [1, null] });
  await kv.add("visits");
  const found = [await kv.get("a/b ü"), await kv.get("nothing"), await kv.get("nothing", 7), await kv.add("visits", 5), await kv.keys("a")];
  await kv.delete("a/b ü");
  return [...found, await kv.keys()];
};
"#,
    );
    for function in [python, javascript] {
        let response = function.running.get("");
        let actual: serde_json::Value =
            serde_json::from_slice(&response.body).unwrap_or_else(|_| json!(response.text()));
        assert_eq!(
            actual,
            json!([{"x": [1, null]}, null, 7, 6, ["a/b ü"], ["visits"]])
        );
    }
}
