//! The secrets API, as OpenFaaS clients use it (docs/reference/openfaas.md).

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;

use crate::running;

const SECRETS: &str = "/system/secrets";

#[test]
fn secrets_api_is_compatible_with_openfaas_clients() {
    let mut nodes = running(2);
    let admin = nodes.admin(1);
    let mut send =
        |method: &str, path: &str, body: &str| nodes.request_bytes(&admin, method, path, body.to_owned());
    // (method, body, expected status, expected text in the response)
    let rows: &[(&str, &str, u16, &str)] = &[
        ("GET", "", 200, "[]"),
        ("POST", r#"{"name":"api-key","value":"one"}"#, 202, ""),
        (
            "POST",
            r#"{"name":"api-key","value":"two"}"#,
            409,
            "already exists",
        ),
        (
            "GET",
            "",
            200,
            r#"[{"name":"api-key","namespace":"openfaas-fn"}]"#,
        ),
        (
            "PUT",
            r#"{"name":"api-key","namespace":"openfaas-fn","value":"two"}"#,
            202,
            "",
        ),
        (
            "PUT",
            r#"{"name":"nobody","value":"two"}"#,
            404,
            "unable to find secret: nobody",
        ),
        (
            "POST",
            r#"{"name":"raw","value":"ignored","rawValue":"AP8K"}"#,
            202,
            "",
        ),
        ("POST", r#"{"name":"empty"}"#, 400, "value is empty"),
        ("POST", r#"{"Name":"notepad","RawValue":"77u/czNjcmV0"}"#, 202, ""),
        (
            "POST",
            r#"{"name":"unmarked","rawValue":"cwAzAGMAcgBlAHQA"}"#,
            400,
            "save it as UTF-8",
        ),
        (
            "POST",
            r#"{"name":"registry","value":"{\"auths\":{\"ghcr.io\":{}},\"credsStore\":\"desktop\"}"}"#,
            400,
            "contains no password",
        ),
        ("POST", r#"{"name":"bad","rawValue":"***"}"#, 400, "base64"),
        ("POST", r#"{"value":"x"}"#, 400, "name"),
        (
            "POST",
            r#"{"name":"../etc/passwd","value":"x"}"#,
            400,
            "lowercase",
        ),
        ("POST", r#"{"name":"Api_Key","value":"x"}"#, 400, "lowercase"),
        (
            "POST",
            r#"{"name":"x","namespace":"other","value":"x"}"#,
            400,
            "there is no namespace other",
        ),
        ("POST", "{", 400, "unmarshal"),
        ("PUT", "nonsense", 400, "unmarshal"),
        ("DELETE", "", 400, "unmarshal"),
        ("DELETE", "{}", 400, "name"),
        (
            "DELETE",
            r#"{"name":"nobody"}"#,
            404,
            "unable to find secret: nobody",
        ),
        ("DELETE", r#"{"name":"raw","namespace":"openfaas-fn"}"#, 202, ""),
        ("DELETE", r#"{"name":"raw"}"#, 404, ""),
        ("DELETE", r#"{"name":"notepad"}"#, 202, ""),
        ("PATCH", "", 405, ""),
        (
            "GET",
            "",
            200,
            r#"[{"name":"api-key","namespace":"openfaas-fn"}]"#,
        ),
    ];
    for (method, body, status, expected) in rows {
        let response = send(method, SECRETS, body);
        assert_eq!(
            response.status.as_u16(),
            *status,
            "{method} {body}: {}",
            response.text()
        );
        assert!(
            response.text().contains(expected),
            "{method} {body}: {}",
            response.text()
        );
    }
    // Some OpenFaaS clients put the namespace in the URL. A request with conflicting namespaces gets an error.
    let in_query = send(
        "DELETE",
        "/system/secrets?namespace=openfaas-fn",
        r#"{"name":"api-key"}"#,
    );
    assert_eq!(in_query.status, 202);
    let both = send(
        "POST",
        "/system/secrets?namespace=other",
        r#"{"name":"a","namespace":"openfaas-fn","value":"x"}"#,
    );
    assert_eq!(both.status, 400, "{}", both.text());
    assert_eq!(send("GET", "/system/secrets?namespace=other", "").status, 400);

    // The limit is exactly 1 MiB, even if the value is sent as both text and base64, as the official client does.
    let big = "x".repeat(1 << 20);
    let body = json!({"name": "big", "value": big, "rawValue": STANDARD.encode(&big)});
    assert_eq!(send("POST", SECRETS, &body.to_string()).status, 202);
    let response = send(
        "POST",
        SECRETS,
        &json!({"name": "bigger", "value": format!("{big}x")}).to_string(),
    );
    assert_eq!(
        (response.status.as_u16(), response.text().contains("1 MiB")),
        (413, true),
        "{}",
        response.text()
    );

    let anonymous = nodes.visitor(1);
    for method in ["GET", "POST", "PUT", "DELETE"] {
        let response = nodes.request_bytes(&anonymous, method, SECRETS, r#"{"name":"big"}"#);
        assert_eq!(
            (response.status.as_u16(), response.text().as_str()),
            (401, "invalid credentials")
        );
    }
}
