//! Tests the requests, responses and logs of Python handlers. The tests in `differential/` compare the
//! `handler_template` modes with Flask.

use super::{HTML, RUN_HEADER, Runtime, TEXT};

const JSON: &str = "application/json";
const SVG: &str = "image/svg+xml";
const DRAWING: &str = r#"<svg xmlns="http://www.w3.org/2000/svg"/>"#;

const EVAL_HANDLER: &str = "
import os

class Chart:
    def _repr_svg_(self):
        return '<svg/>'

def handle(event, context):
    return eval(event.body)
";

fn with_template(template: &str, code: &str) -> Runtime {
    Runtime::with_files(&[("handler.py", code)], &[("handler_template", template)])
}

#[test]
fn return_values_are_converted_to_responses() {
    let mut function = Runtime::new(EVAL_HANDLER);
    for (result, expected) in [
        ("'made', '201 Created'", ("201", TEXT, "made")),
        ("'a,b', {'Content-Type': 'text/csv'}", ("200", "text/csv", "a,b")),
        ("(str(n) for n in range(3))", ("200", TEXT, "012")),
        ("{'t': [float('nan')]}", ("200", JSON, r#"{"t": [null]}"#)),
        (
            "{'title': 'a', 'body': 'b'}",
            ("200", JSON, r#"{"title": "a", "body": "b"}"#),
        ),
        ("{'headers': {}, 'body': 'b'}", ("200", TEXT, "b")),
        ("Chart()", ("200", SVG, DRAWING)),
        ("{'statusCode': 404, 'body': Chart()}", ("404", SVG, DRAWING)),
    ] {
        assert_eq!(function.post(result).summary(), expected, "{result}");
    }
    let response = function.post("'', 200, {'Set-Cookie': ['a=1', 'b=2']}");
    assert_eq!(response.header("set-cookie"), ["a=1", "b=2"]);
    assert!(
        function
            .post("iter(lambda: 'x' * 10**6, 0)")
            .body
            .contains("larger than 16 MiB")
    );
}

#[test]
fn pictures_and_pages_are_detected_with_or_without_the_default_template() {
    let mut functions = [
        Runtime::new(EVAL_HANDLER),
        with_template("", EVAL_HANDLER),
        with_template("bramble", EVAL_HANDLER),
    ];
    for (result, expected) in [
        ("'<h1>Hi</h1>'", HTML),
        ("'<!DOCTYPE html><p>'", HTML),
        ("'<?xml version=\"1.0\"?><!-- a --><svg></svg>'", SVG),
        ("'<svg></svg><p>A caption</p>'", HTML),
        ("'<?xml version=\"1.0\"?><title>a</title>'", TEXT),
        ("'<Ada> hello'", TEXT),
        (r"b'\x89PNG\r\n\x1a\n'", "image/png"),
        (r"b'\xff\xd8\xff'", "image/jpeg"),
        ("b'GIF89a'", "image/gif"),
    ] {
        for function in &mut functions {
            assert_eq!(function.post(result).summary().1, expected, "{result}");
        }
    }
}

#[test]
fn http_template_passes_a_new_context_to_each_call() {
    let mut function = with_template("python3-http", EVAL_HANDLER);
    function.post("setattr(context, 'user', 'ada')");
    assert_eq!(function.post("' '.join(vars(context))").body, "hostname");
}

#[test]
fn query_strings_and_form_bodies_are_parsed() {
    let mut function = Runtime::new(
        "def handle(event, context):\n  files = [(f.filename, f.read().decode()) for f in event.files.values()]\n  \
         return [event.query, event.form.to_dict(flat=False), files]",
    );
    let content_type = "content-type: application/x-www-form-urlencoded";
    assert_eq!(
        function
            .request("/?a=100%&b=%++c", &[content_type], "pet=cat&pet=Gr%C3%BC+n")
            .body,
        r#"[{"a": "100%", "b": "%  c"}, {"pet": ["cat", "Grü n"]}, []]"#
    );
    let parts = "--b\r\nContent-Disposition: form-data; name=\"pet\"\r\n\r\nü\r\n\
        --b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a;b.txt\"\r\n\r\n1\r\n--bc\r\n--b--\r\n";
    assert_eq!(
        function
            .request("/", &["content-type: multipart/form-data; boundary=b"], parts)
            .body,
        r#"[{}, {"pet": ["ü"]}, [["a;b.txt", "1\r\n--bc"]]]"#
    );
    assert_eq!(function.post("pet=cat").body, "[{}, {}, []]");
}

#[test]
fn concurrent_calls_have_their_own_variables_and_log_lines() {
    let mut function = Runtime::new(
        "
import concurrent.futures, os, sys, threading
meeting = threading.Barrier(2)
pool = concurrent.futures.ThreadPoolExecutor(1)

def handle(req):
    sys.stderr.write('got ')
    meeting.wait()
    pool.submit(sys.stderr.write, req).result()
    return pool.submit(os.getenv, 'Http_Query').result()
",
    );
    function.start_call("/?1", &[RUN_HEADER], "one");
    function.start_call("/?2", &["x-function-run: not-hexadecimal"], "two");
    for response in [function.receive(), function.receive()] {
        assert_eq!(response.body, response.call.to_string());
    }
    let log = function.log();
    let mut lines: Vec<_> = log.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["[run 0123abcd]", "[run 0123abcd] got one", "got two"]);
}

#[test]
fn caller_cannot_set_the_http_proxy_with_a_proxy_header() {
    let script = "import urllib.request\nprint(urllib.request.getproxies())";
    let classic = "import urllib.request\ndef handle(req):\n  print(urllib.request.getproxies())";
    let handler = "import urllib.request\ndef handle(req):\n  return f'{urllib.request.getproxies()}\\n'";
    for (template, code) in [("", script), ("python3", classic), ("bramble", handler)] {
        let response = with_template(template, code).request("/", &["proxy: http://127.0.0.1:9"], "");
        assert_eq!(response.body, "{}\n", "{code}");
    }
}

#[test]
fn templates_pass_the_body_as_they_do_in_openfaas() {
    let classic = "import os\ndef handle(req):\n  print(req, os.getenv('Http_Query'))\n  return 1";
    assert_eq!(
        with_template("python3", classic)
            .request("/?a=1", &[], "Ada")
            .body,
        "Ada a=1\n1\n"
    );
    assert_eq!(
        with_template("python3", EVAL_HANDLER).post("event.method").body,
        "POST"
    );
    let code = "def handle(req):\n  return {'body': repr(req)}";
    assert_eq!(
        with_template("python3-flask", code).post("a").body,
        "{\"body\":\"'a'\"}\n"
    );
    let mut raw = Runtime::with_files(&[("handler.py", code)], &[("RAW_BODY", "true")]);
    assert_eq!(raw.post("a").body, "b'a'");
}

#[test]
fn user_modules_load_without_breaking_the_standard_library() {
    let code = "
import email.parser, urllib.request, secrets
from .email import SUBJECT

def handle(req):
    return [SUBJECT, getattr(secrets, 'KEY', 0), open('./function/data.txt').read(), open('data.txt').read()]
";
    let files = [
        ("handler.py", code),
        ("email.py", "SUBJECT = 1"),
        ("secrets.py", "KEY = 2"),
        ("data.txt", "a"),
    ];
    assert_eq!(
        Runtime::with_files(&files, &[]).post("").body,
        r#"[1, 2, "a", "a"]"#
    );
    let mut function = Runtime::with_files(&files, &[("handler_template", "python3-http")]);
    assert_eq!(function.post("").body, "[1,0,\"a\",\"a\"]\n");
}

#[test]
fn runtime_imports_no_large_modules_at_startup() {
    let code = "import sys\nloaded = sorted({'os', 'typing', 'enum', 're', 'json'} & set(sys.modules))\n";
    for rest in ["def handle(req):\n  return repr(loaded)", "print(loaded, end='')"] {
        assert_eq!(Runtime::new(&format!("{code}{rest}")).post("").body, "[]");
    }
}

#[test]
fn pillow_images_and_pygal_charts_become_image_responses() {
    let prelude =
        "from PIL import Image\nimport pygal\nimage = Image.new('RGB', (2, 2))\nchart = pygal.Bar()\n";
    let kit = [("BRAMBLE_PYTHON_KIT", "/usr/lib/python3/dist-packages")];
    let run = |rest: &str| Runtime::with_files(&[("handler.py", &format!("{prelude}{rest}"))], &kit);
    let (mut script, mut handler) = (run("exec(input())"), run("def handle(req):\n  return eval(req)"));
    for (statement, result, content_type) in [
        ("image.show()", "image.show()", "image/png"),
        ("print(image)", "image.convert('CMYK')", "image/png"),
        ("print(chart.render())", "chart", SVG),
        ("chart.render(); print('done')", "chart, 200", SVG),
        ("print('nothing is left over')", "None", TEXT),
    ] {
        for response in [script.post(statement), handler.post(result)] {
            assert_eq!(
                (response.status(), response.summary().1),
                ("200", content_type),
                "{statement}: {response:?}"
            );
        }
    }
}
