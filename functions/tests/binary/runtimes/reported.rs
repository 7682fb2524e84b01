//! Regression tests for handlers from bug reports. Only the classic handlers need `handler_template`.

use super::{UserFunction, outcome};

const FORM: &str = "application/x-www-form-urlencoded";
const JPEG: &[u8] = b"\xff\xd8\xff";

fn python(variables: &[(&str, &str)], code: &str) -> UserFunction {
    UserFunction::start_with("python", "60s", variables, &[("handler.py", code)])
}

fn javascript(variables: &[(&str, &str)], code: &str) -> UserFunction {
    UserFunction::start_with("javascript", "60s", variables, &[("handler.js", code)])
}

/// Returns the status and text of the response to a POST request.
fn post(function: &UserFunction, content_type: &str, body: &[u8]) -> (u16, String) {
    let response = function
        .running
        .request("POST", "/", &[("Content-Type", content_type)], body);
    (response.status, response.text())
}

#[test]
fn classic_handlers_print_their_response_and_read_http_variables() {
    let code = "import os\ndef handle(req):\n    print(f\"Hello {req}, query {os.getenv('Http_Query')}\")\n";
    let function = python(&[("handler_template", "python3")], code);
    assert_eq!(
        function.running.post("/?a=1", b"Ada").text(),
        "Hello Ada, query a=1\n"
    );
    let code = "module.exports = async (input, callback) => ({ said: input });";
    let function = javascript(&[("handler_template", "node")], code);
    assert_eq!(function.running.post("", b"Ada").text(), "{\"said\":\"Ada\"}\n");
}

#[test]
fn javascript_parses_repeated_form_fields_and_validates_json() {
    let function = UserFunction::javascript("module.exports = async (event) => ({ body: event.body });");
    assert_eq!(
        post(&function, FORM, b"pet=cat&pet=dog").1,
        r#"{"body":{"pet":["cat","dog"]}}"#
    );
    assert_eq!(post(&function, "application/json", b"{oops").0, 400);
    assert_eq!(
        post(&function, "application/x-ndjson", b"{\"a\":1}\n{\"a\":2}\n").0,
        200
    );
}

#[test]
fn binary_and_raw_bodies_arrive_unchanged() {
    let function =
        UserFunction::javascript("module.exports = async (event) => event.body.toString('base64');");
    assert_eq!(post(&function, "image/jpeg", JPEG).1, "/9j/");
    let raw = [("RAW_BODY", "true")];
    let function = javascript(&raw, "module.exports = async (event) => event.body.toString();");
    assert_eq!(
        post(&function, "application/json", br#"{ "a": 1.0 }"#).1,
        r#"{ "a": 1.0 }"#
    );
    let function = python(&raw, "def handle(req):\n    return repr(req)\n");
    assert_eq!(post(&function, "image/jpeg", JPEG).1, r"b'\xff\xd8\xff'");
}

#[test]
fn javascript_runtime_behaves_like_node_js() {
    let files = [
        (
            "handler.js",
            "module.exports = async (event, context) => eval(event.body);",
        ),
        ("page.html", "<p>page</p>"),
    ];
    let function = UserFunction::start_with("javascript", "60s", &[("TZ", "Asia/Tokyo")], &files);
    let run = |code: &str| post(&function, "text/plain", code.as_bytes());
    let url = "http://gateway:8080/function/env?flag&ids=1,2&name=Gr%FCn";
    for (code, expected) in [
        ("console.time('work'); console.timeEnd('work'); 'ok'", "ok"),
        (&format!("new URL('{url}').href"), url),
        (
            "require('fs').readFileSync('./function/page.html', 'utf8')",
            "<p>page</p>",
        ),
        (
            "[new Date(0).getHours(), new Date(0).toLocaleTimeString('en-GB', { timeZone: 'Asia/Tokyo' })]",
            r#"[9,"09:00:00"]"#,
        ),
    ] {
        assert_eq!(run(code), (200, expected.to_owned()), "{code}");
    }
    assert_eq!(
        run("context.status(400).fail(new Error('name is missing'))").0,
        400
    );
}

#[test]
fn each_cookie_has_its_own_header() {
    let function = UserFunction::javascript(
        "module.exports = async (event, context) => context.headers({ 'Set-Cookie': ['a=1; Path=/', 'b=2; Path=/'] }).succeed('ok');",
    );
    assert_eq!(
        function.running.get("").headers["set-cookie"],
        "a=1; Path=/\nb=2; Path=/"
    );
}

#[test]
fn python_runtime_behaves_like_flask() {
    let code = "import urllib.request\nfrom .email import SUBJECT\n\ndef handle(event, context):\n    return eval(event.body)\n";
    let function = UserFunction::start(
        "python",
        "60s",
        &[("handler.py", code), ("email.py", "SUBJECT = 'Hello'\n")],
    );
    let run = |code: &str| function.running.post("/?level=100%", code.as_bytes());
    assert_eq!(run("SUBJECT").text(), "Hello");
    assert_eq!(
        run("{'statusCode': 200, 'body': event.query.get('level')}").text(),
        "100%"
    );
    let response = run("'ok', {'X-Lesson': '1'}");
    assert_eq!(
        (
            response.status,
            response.headers["x-lesson"].as_str(),
            response.text().as_str()
        ),
        (200, "1", "ok")
    );
    let response = run(r"(f'data: {n}\n\n' for n in range(2)), 200, {'Content-Type': 'text/event-stream'}");
    assert_eq!(outcome(&response), (200, "", "data: 0\n\ndata: 1\n\n".to_owned()));
}

#[test]
fn python_int_error_quotes_the_invalid_input() {
    let function = UserFunction::python("def handle(req):\n    return int(req)\n");
    for input in ["quit", "it's"] {
        let (status, text) = post(&function, FORM, input.as_bytes());
        assert!(
            status == 500 && text.contains(input) && text.contains("not a whole number"),
            "{text}"
        );
    }
}

#[test]
fn python_kv_add_accepts_a_trailing_newline() {
    let function =
        UserFunction::python("from bramble import kv\n\ndef handle(req):\n    return kv.add('total', req)\n");
    assert_eq!(post(&function, FORM, b"5\n"), (200, "5".to_owned()));
}

#[test]
fn output_without_a_newline_is_logged_when_the_call_ends() {
    let code = "import sys\n\ndef handle(req):\n    sys.stderr.write('got ' + req)\n    return req\n";
    let function = python(&[("fprocess", "logged functions runtime python")], code);
    function.running.post("", b"Ada");
    assert_eq!(function.log(), "got Ada\n");
}
