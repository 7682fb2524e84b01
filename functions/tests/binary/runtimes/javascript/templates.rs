//! Tests how `handler_template` affects requests and responses.

use super::super::{UserFunction, outcome};
use super::start;

const FORM: &str = "application/x-www-form-urlencoded";
const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";
const SVG: &str = "image/svg+xml";

fn with_template(template: &str, handler: &str) -> UserFunction {
    start(&[("handler_template", template)], &[("handler.js", handler)])
}

fn post(function: &UserFunction, content_type: &str, body: &[u8]) -> String {
    function
        .running
        .request("POST", "", &[("Content-Type", content_type)], body)
        .text()
}

#[test]
fn repeated_headers_are_combined_whatever_their_name() {
    let names = ["__proto__", "constructor", "cookie", "referer", "set-cookie"];
    let handler = format!(
        "module.exports = async (event) => {names:?}.map((name) => event.headers.hasOwnProperty(name) && event.headers[name])"
    );
    let headers = names.map(|name| [(name, "a"), (name, "b: c")]);
    for (template, expected) in [
        (
            "bramble",
            r#"["a, b: c","a, b: c","a, b: c","a, b: c","a, b: c"]"#,
        ),
        ("node22", r#"["a, b: c","a, b: c","a; b: c","a",["a","b: c"]]"#),
    ] {
        let function = with_template(template, &handler);
        let response = function.running.request("GET", "", headers.as_flattened(), b"");
        assert_eq!(response.text(), expected, "{template}");
    }
}

#[test]
fn request_body_parsing_depends_on_the_template() {
    let handler = "module.exports = async (event) => [event.body]";
    let functions = [
        UserFunction::javascript(handler),
        with_template("node22", handler),
    ];
    let (cats, lines) = (r#"{"pet":["cat","dog"]}"#, r#""1\n2""#);
    for (content_type, body, expected) in [
        (FORM, &b"pet=cat&pet=dog"[..], [cats, cats]),
        (
            FORM,
            b"a[b]=1&c[]=2",
            [r#"{"a[b]":"1","c[]":"2"}"#, r#"{"a":{"b":"1"},"c":["2"]}"#],
        ),
        (FORM, b"__proto__[a]=1", [r#"{"__proto__[a]":"1"}"#, "{}"]),
        (FORM, b"Ada", [r#""Ada""#, r#"{"Ada":""}"#]),
        (JSON, b"", [r#""""#, "{}"]),
        (JSON, b"\xef\xbb\xbf[1]", ["[1]", "[1]"]),
        ("application/x-ndjson", b"1\n2", [lines, lines]),
        ("application/x-ndjson", b"1", ["1", r#""1""#]),
        (
            "text/plain; charset=iso-8859-1",
            b"\xfc",
            [r#"{"type":"Buffer","data":[252]}"#, r#""ü""#],
        ),
    ] {
        for (function, expected) in functions.iter().zip(expected) {
            assert_eq!(
                post(function, content_type, body),
                format!("[{expected}]"),
                "{content_type}"
            );
        }
    }
    for function in &functions {
        let response = function
            .running
            .request("POST", "", &[("Content-Type", JSON)], b"{oops");
        let (status, location, text) = outcome(&response);
        assert!(
            (status, location) == (400, "") && text.contains("not valid JSON"),
            "{text}"
        );
    }
}

#[test]
fn raw_body_is_passed_unchanged() {
    let handler = "module.exports = async (event) => event.body.toString('base64')";
    let function = start(&[("RAW_BODY", "true")], &[("handler.js", handler)]);
    assert_eq!(post(&function, JSON, b"{oops"), "e29vcHM=");
    assert_eq!(
        post(&UserFunction::javascript(handler), "image/jpeg", b"\xff\xd8\xff"),
        "/9j/"
    );
}

#[test]
fn handler_receives_form_fields_and_uploaded_files() {
    let function =
        UserFunction::javascript("module.exports = (event) => [event.form, Object.keys(event).length]");
    assert_eq!(
        post(&function, FORM, b"a=%C3%BC+1&b"),
        r#"[{"a":"ü 1","b":""},5]"#
    );
    assert_eq!(post(&function, TEXT, b"a=1"), "[{},5]");
    let body = b"--x\r\nContent-Disposition: form-data; name=\"pet\"\r\n\r\n\xc3\xbc\r\n\
        --x\r\nContent-Disposition: form-data; name=pet\r\n\r\n\r\n\
        --x\r\nContent-Disposition: form-data; filename=\"a;b.png\"; name=\"photo\"\r\nContent-Type: image/png\r\n\r\n\xff\r\n\r\n\
        --x--\r\n";
    let photo = r#"{"filename":"a;b.png","type":"image/png","data":{"type":"Buffer","data":[255,13,10]}}"#;
    assert_eq!(
        post(&function, "multipart/form-data; boundary=\"x\"", body),
        format!(r#"[{{"pet":["ü",""],"photo":{photo}}},5]"#)
    );
}

#[test]
fn content_type_detection_depends_on_the_template() {
    let handler = "module.exports = async (event, context) => eval(event.body)";
    let functions = [
        UserFunction::javascript(handler),
        with_template("node22", handler),
    ];
    let script = UserFunction::javascript("process.stdout.write(eval(input()))");
    let png = "Buffer.from('89504e470d0a1a0a', 'hex')";
    let typed = "context.headers({ 'Content-Type': 'a/b' }); Buffer.from('<svg/>')";
    for (code, expected) in [
        ("'<h1>Hi</h1>'", [HTML, HTML]),
        ("'<!DOCTYPE html>'", [HTML, HTML]),
        ("'<3 and <b>'", [TEXT, HTML]),
        ("'<note>XML</note>'", [TEXT, HTML]),
        (
            "'<?xml version=\"1.0\"?> <!-- a --><svg xmlns=\"x\"></svg> '",
            [SVG, SVG],
        ),
        (png, ["image/png", "image/png"]),
        ("Buffer.from([255, 0])", [BYTES, BYTES]),
        (typed, ["a/b", "a/b"]),
    ] {
        let content_type = |function: &UserFunction| {
            function.running.post("", code.as_bytes()).headers["content-type"].clone()
        };
        assert_eq!(functions.each_ref().map(content_type), expected, "{code}");
        assert!(code == typed || content_type(&script) == expected[0], "{code}");
    }
}

#[test]
fn error_response_keeps_the_status_set_by_the_handler() {
    let handler = "module.exports = async (event, context) => context.status(400).fail(new Error('no name'))";
    let response = UserFunction::javascript(handler).running.get("");
    assert_eq!(
        outcome(&response),
        (400, "handler.js:1", "handler.js, line 1: no name.\n".to_owned())
    );
    let response = with_template("node22", handler).running.get("");
    assert_eq!(outcome(&response), (400, "", "Error: no name".to_owned()));
}

#[test]
fn handler_receives_the_body_or_an_event_depending_on_its_signature() {
    let functions = [UserFunction::javascript(""), with_template("node", "")];
    let cases = [
        (
            "(input, callback) => callback(null, input + process.env.Http_Query)",
            ["Adaa=1"; 2],
        ),
        (
            "async (context, callback) => ({ said: typeof context })",
            ["{\"said\":\"object\"}", "{\"said\":\"string\"}\n"],
        ),
        ("(input, cb) => { setTimeout(cb, 1, null, input); }", ["Ada"; 2]),
        (
            "async (req, res) => { await new Promise((res) => res()); return typeof req; }",
            ["object", "string"],
        ),
        (
            "async function (text, done) { setTimeout(() => done(null, text), 5); }",
            ["Ada"; 2],
        ),
        (
            "(input, cb) => { console.log('printed'); cb(null, input); }",
            ["Ada", "printed\nAda"],
        ),
        ("require('./classic')", ["/b c"; 2]),
        ("async (input) => typeof input", ["object", "string"]),
        ("async (event, context) => typeof event", ["object"; 2]),
        ("async (request) => request.method", ["POST"; 2]),
        ("async ({ method }) => method", ["POST"; 2]),
        ("(event, callback) => callback(null, event.method)", ["POST"; 2]),
    ];
    let classic = "module.exports = (input, callback) => callback(null, process.env.Http_Path)";
    for (version, (handler, responses)) in (2..).zip(cases) {
        for (function, expected) in functions.iter().zip(responses) {
            let text = format!("module.exports = {handler};");
            function.save(version, &[("handler.js", &text), ("classic.js", classic)]);
            assert_eq!(
                function.running.post("/b%20c?a=1", b"Ada").text(),
                expected,
                "{handler}"
            );
        }
    }
}

#[test]
fn handler_keeps_state_between_calls_with_any_export_style() {
    let function = UserFunction::javascript("");
    let forms = [
        "module['exports'] = count",
        "exports = module.exports = count",
        "((target) => { target.exports = count; })(module)",
        "const é = 4, half = é / 2, sign = `/`;\nmodule.exports = count",
        "exports.handler = count",
        "export default count",
        "await 0; export { count as handle }",
    ];
    for (version, form) in (2..).zip(forms) {
        let text =
            format!("let calls = /[/'\"]/.test(`${{'}}'}}`) ? 9 : 0; const count = () => ++calls; {form}");
        function.save(version, &[("handler.js", &text)]);
        assert_eq!(
            [(); 2].map(|()| function.running.get("").text()),
            ["1", "2"],
            "{form}"
        );
    }
}

#[test]
fn second_parameter_is_the_context_unless_used_as_a_callback() {
    let function = UserFunction::javascript("");
    let cases = [
        ("(event, callback) => {}", ""),
        ("(request, cb) => reply(request, cb)", "Ada"),
        ("(event, cb) => reply(event, cb)", "Ada"),
    ];
    for (version, (handler, expected)) in (2..).zip(cases) {
        let text =
            format!("const reply = (one, other) => other.succeed(one.body);\nmodule.exports = {handler}");
        function.save(version, &[("handler.js", &text)]);
        let response = function.running.post("", b"Ada");
        assert_eq!(outcome(&response), (200, "", expected.to_owned()), "{handler}");
    }
}

#[test]
fn byte_arrays_behave_as_in_node_js() {
    let handler = r#"module.exports = async (event) => event.method === "GET" ? Int8Array.of(65) : [
  event.body.slice().reverse() && event.body[0],
  require("fs").readFileSync("handler.js").subarray(0, 1),
  `${new TextEncoder().encode("A")} ${await new Response("B").bytes()}`,
];"#;
    for template in ["", "bramble"] {
        let function = with_template(template, handler);
        assert_eq!(
            post(&function, BYTES, b"\xff\x01"),
            r#"[1,{"type":"Buffer","data":[109]},"65 66"]"#
        );
        assert_eq!(function.running.get("").text(), "A");
    }
}

#[test]
fn template_for_another_language_is_rejected() {
    let response = with_template("python3", "console.log(1)").running.get("");
    assert!(response.status == 500 && response.text().contains("`handler_template` is `python3`"));
}

#[test]
fn paths_resolve_as_in_openfaas_templates() {
    let handler = r#"module.exports = () => [
  require("fs").readFileSync("./function/page.html", "utf8"),
  require("../function/dice"),
  require("./lib"),
];"#;
    let files = [
        ("handler.js", handler),
        ("page.html", "page"),
        ("dice.js", "module.exports = 6;"),
        ("lib/package.json", r#"{"main": "start"}"#),
        ("lib/start.js", "module.exports = require('tiny');"),
        ("node_modules/tiny/index.js", "module.exports = 'tiny';"),
    ];
    assert_eq!(start(&[], &files).running.get("").text(), r#"["page",6,"tiny"]"#);
}
