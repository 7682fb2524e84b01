//! `bramble invoke`: sends a request to a function and prints the response unchanged.
//!
//! Responses and large request bodies are streamed. The user's password is never sent with a call, because an
//! unprotected function would receive it. Calls to protected functions instead use a separate credential, the call key.

use std::{io::IsTerminal, path::PathBuf, time::Instant};

use api::{FunctionName, MessageId, protection::CALL_KEY_HEADER, text::hex};
use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use hmac::{Hmac, KeyInit, Mac};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::body::{Body as _, Frame};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio_util::io::ReaderStream;

use super::{deployment::pairs, describe, protection};
use crate::{
    api_client::{RequestBody, full_body, responding_node},
    connection::{
        connect::{self, Api, Named},
        logins::LoginFile,
    },
    failure::{Exit, Failure},
    os::END_OF_INPUT,
    output::{human, out::Out},
};

/// A body up to this size is buffered, so that the function receives a `Content-Length`.
const MAX_BUFFERED_BYTES: u64 = 64 << 10;

/// Marks a response that comes from the gateway rather than from the function.
const INTERNAL_HEADER: &str = "x-openfaas-internal";

/// Arguments of `invoke`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  echo hello | bramble invoke figlet
  bramble invoke figlet --body hello -v
  bramble invoke resize --file photo.jpg --content-type image/jpeg --query width=200 >small.jpg
  bramble invoke env -m GET -H 'X-Class: 7b'
  bramble invoke hook --body '{}' --sign X-Hub-Signature-256 --key secret

The response body is written to standard output unchanged. The exit code is 1 if the status is not
2xx.")]
pub(crate) struct InvokeArgs {
    #[command(flatten)]
    function: Named,

    /// Send this text as the body [default: standard input]
    #[arg(short, long, conflicts_with = "file")]
    body: Option<String>,

    /// Send this file as the body
    #[arg(long)]
    file: Option<PathBuf>,

    /// HTTP method
    #[arg(short, long, default_value = "POST")]
    method: String,

    /// Path to append to the function's URL
    #[arg(long, value_name = "PATH")]
    path: Option<String>,

    /// Add a header; can be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE")]
    header: Vec<String>,

    /// Add a query parameter; can be repeated
    #[arg(long = "query", value_name = "NAME=VALUE")]
    query: Vec<String>,

    /// Content type of the body, unless -H sets one
    #[arg(long, default_value = "text/plain")]
    content_type: String,

    /// Sign the body with --key and send the signature in this header
    #[arg(long, value_name = "HEADER", requires = "key")]
    sign: Option<String>,

    /// Signing key (HMAC-SHA256)
    #[arg(long, requires = "sign")]
    key: Option<String>,

    /// Queue the call and return immediately; the function runs later
    #[arg(long = "async", short = 'a')]
    later: bool,

    /// Show the status, the node that responded and the time taken
    #[arg(short, long)]
    verbose: bool,
}

/// Invokes a function.
pub(crate) async fn invoke(args: InvokeArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let method = Method::from_bytes(args.method.to_uppercase().as_bytes()).map_err(|_| {
        Failure::usage(format!(
            "{} is not a valid HTTP method: use one such as GET or POST",
            args.method
        ))
    })?;
    let path = path(&args, &name)?;
    let mut headers = headers(&args)?;
    let body = body(&args, &method, &mut headers, out).await?;
    let logins = LoginFile::for_current_user().read()?;
    let url = args.function.target.url(None, logins.newest()).await?;
    let api = args.function.target.connect_to(&url, None)?;
    let started = Instant::now();
    let may_sign_in = logins.token(&url).is_some() && !headers.contains_key(header::AUTHORIZATION);
    let response = if body.size_hint().exact().is_some() {
        let bytes = body
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        let response = api
            .open(method.clone(), &path, headers.clone(), full_body(bytes.clone()))
            .await?;
        if may_sign_in
            && protection::needs_key(&response)
            && let Some(key) = protection::call_key(&args.function).await
        {
            headers.insert(CALL_KEY_HEADER, key);
            api.open(method, &path, headers, full_body(bytes)).await?
        } else {
            response
        }
    } else {
        // Request the call key up front, because a streamed body cannot be sent again if the call turns out to need
        // authentication.
        if may_sign_in && let Some(key) = protection::call_key(&args.function).await {
            headers.insert(CALL_KEY_HEADER, key);
        }
        api.open(method, &path, headers, body).await?
    };
    let status = response.status();
    let from_gateway = response.headers().contains_key(INTERNAL_HEADER);
    if status == StatusCode::NOT_FOUND && (from_gateway || args.later) {
        return Err(not_found_failure(&args, &name, &url).await);
    }
    let node = responding_node(response.headers());
    let error = hidden_error(&args.function, &name, response.headers()).await;
    let mut body = match error {
        Some(error) => Either::Left(Full::new(error)),
        None => Either::Right(response.into_body()),
    };
    let mut last = None;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            Failure::new(
                Exit::Unreachable,
                format!(
                    "the response from {} was interrupted: {error}",
                    args.function.name
                ),
            )
        })?;
        if let Ok(data) = frame.into_data() {
            out.raw(&data)?;
            last = data.last().copied().or(last);
        }
    }
    out.end_open_line(last)?;
    if args.later && status.is_success() {
        out.note("Queued. The call appears in `bramble calls list` until it has finished.");
    }
    if args.verbose {
        let node = node.map_or_else(String::new, |node| format!(" from {node}"));
        out.note(format!(
            "{status}{node} in {}",
            human::milliseconds(started.elapsed())
        ));
    }
    if status.is_success() {
        Ok(())
    } else {
        Err(Failure::failed(format!(
            "{} returned {status}",
            connect::display_name(&name)
        )))
    }
}

/// Fetches the error that the gateway has replaced with a response with these headers, if the user may see it.
async fn hidden_error(function: &Named, name: &FunctionName, headers: &HeaderMap) -> Option<Bytes> {
    let id = MessageId::from_header(headers.get(api::message::HEADER)?.as_bytes())?;
    let call = headers
        .get("x-call-id")
        .filter(|_| id.id == "gateway.hidden-error")?;
    let path = format!("{}/errors/{}", describe::path(name), call.to_str().ok()?);
    let api = function.target.connect(None).await.ok()?;
    let error: serde_json::Value = api.get(&path).await.ok()?;
    Some(error["text"].as_str()?.to_owned().into())
}

/// Returns the failure for a 404 from the gateway.
async fn not_found_failure(args: &InvokeArgs, name: &FunctionName, url: &str) -> Failure {
    if args.later {
        return Failure::failed(format!(
            "{url} does not support asynchronous invocations: omit --async to wait for the response."
        ));
    }
    let failure = Failure::not_found("");
    // Suggesting a similar name needs the function list, which only signed-in users can read.
    let signed_in: Result<Api, Failure> = args.function.target.connect(None).await;
    match signed_in {
        Ok(api) => api.with_suggestion(failure, name).await,
        Err(failure) => failure,
    }
}

/// Characters that users may type but URLs cannot contain. Existing escapes are left unchanged.
const PATH_ENCODE_SET: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

fn path(args: &InvokeArgs, name: &FunctionName) -> Result<String, Failure> {
    let route = if args.later { "async-function" } else { "function" };
    let mut path = format!("/{route}/{}", connect::display_name(name));
    if let Some(subpath) = &args.path {
        let subpath = utf8_percent_encode(subpath.trim_start_matches('/'), PATH_ENCODE_SET);
        path = format!("{path}/{subpath}");
    }
    // Decode before encoding, so that text copied from a URL is not encoded twice.
    let encode = |text: &str| -> String {
        let bytes: Vec<u8> = percent_decode_str(text).collect();
        form_urlencoded::byte_serialize(&bytes).collect()
    };
    for text in &args.query {
        for (name, value) in pairs("--query", std::slice::from_ref(text))? {
            let separator = if path.contains('?') { '&' } else { '?' };
            path = format!("{path}{separator}{}={}", encode(&name), encode(&value));
        }
    }
    Ok(path)
}

fn headers(args: &InvokeArgs) -> Result<HeaderMap, Failure> {
    let mut headers = HeaderMap::new();
    let invalid = |text: &str| Failure::usage(format!("-H '{text}': use the format 'Name: value'"));
    let content_type = HeaderValue::from_bytes(args.content_type.as_bytes()).map_err(|_| {
        Failure::usage(format!(
            "--content-type {}: not a valid content type",
            args.content_type
        ))
    })?;
    for text in &args.header {
        // Accept `=` as well as `:`, as faas-cli does. Split at the first of them, because neither can occur in a
        // header name, but both can occur in a value.
        let (name, value) = text.split_once([':', '=']).ok_or_else(|| invalid(text))?;
        let name: HeaderName = name.trim().parse().map_err(|_| invalid(text))?;
        let value = HeaderValue::from_bytes(value.trim().as_bytes()).map_err(|_| invalid(text))?;
        headers.append(name, value);
    }
    headers.entry(header::CONTENT_TYPE).or_insert(content_type);
    Ok(headers)
}

async fn body(
    args: &InvokeArgs,
    method: &Method,
    headers: &mut HeaderMap,
    out: &Out,
) -> Result<RequestBody, Failure> {
    if let Some(text) = &args.body {
        sign(args, text.as_bytes(), headers)?;
        return Ok(full_body(text.clone()));
    }
    let mut input: Box<dyn AsyncRead + Send + Unpin> = match &args.file {
        Some(file) => {
            let opened = tokio::fs::File::open(file).await;
            Box::new(opened.map_err(|error| Failure::unreadable(file, &error))?)
        }
        None => {
            if std::io::stdin().is_terminal() {
                if [Method::GET, Method::HEAD, Method::DELETE, Method::OPTIONS].contains(method) {
                    return Ok(full_body(Bytes::new()));
                }
                out.note(format!(
                    "Reading the body from standard input. Press {END_OF_INPUT} to finish, or use --body."
                ));
            }
            Box::new(tokio::io::stdin())
        }
    };
    let unreadable = |error| Failure::failed(format!("cannot read the body: {error}"));
    let mut prefix = Vec::new();
    if args.sign.is_some() {
        input.read_to_end(&mut prefix).await.map_err(unreadable)?;
        sign(args, &prefix, headers)?;
        return Ok(full_body(prefix));
    }
    (&mut input)
        .take(MAX_BUFFERED_BYTES)
        .read_to_end(&mut prefix)
        .await
        .map_err(unreadable)?;
    if u64::try_from(prefix.len()).is_ok_and(|length| length < MAX_BUFFERED_BYTES) {
        return Ok(full_body(prefix));
    }
    let prefix = stream::iter([Ok(Bytes::from(prefix))]);
    let frames = prefix
        .chain(ReaderStream::with_capacity(input, 64 << 10))
        .map_ok(Frame::data);
    Ok(StreamBody::new(frames).boxed_unsync())
}

/// Adds a header with `sha256=` and the body's signature in hexadecimal, as faas-cli does.
fn sign(args: &InvokeArgs, body: &[u8], headers: &mut HeaderMap) -> Result<(), Failure> {
    let (Some(name), Some(key)) = (&args.sign, &args.key) else {
        return Ok(());
    };
    let name: HeaderName = name
        .parse()
        .map_err(|_| Failure::usage(format!("--sign {name}: not a valid header name")))?;
    let value =
        HeaderValue::from_str(&signature(key, body)).expect("hexadecimal digits are a valid header value");
    headers.insert(name, value);
    Ok(())
}

fn signature(key: &str, body: &[u8]) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("HMAC takes keys of any length");
    mac.update(body);
    format!("sha256={}", hex(&mac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct TestCli {
        #[command(flatten)]
        args: InvokeArgs,
    }

    fn args(argv: &[&str]) -> InvokeArgs {
        TestCli::parse_from(["invoke", "env"].iter().chain(argv)).args
    }

    #[test]
    fn header_is_split_at_the_first_colon_or_equals_sign() {
        for text in ["X-Url=http://pi:8080/?a=b", "X-Url: http://pi:8080/?a=b"] {
            let headers = headers(&args(&["-H", text])).unwrap();
            assert_eq!(headers["x-url"], "http://pi:8080/?a=b", "{text}");
        }
    }

    #[test]
    fn an_explicit_content_type_always_replaces_the_default() {
        let json = "Content-Type: application/json";
        for (argv, expected) in [
            (&[][..], "text/plain"),
            (&["--content-type", "image/png"], "image/png"),
            (&["-H", json], "application/json"),
            (&["-H", "Content-Type-Options: x", "-H", json], "application/json"),
            (&["-H", json, "--content-type", "image/png"], "application/json"),
        ] {
            let headers = headers(&args(argv)).unwrap();
            let sent: Vec<_> = headers.get_all("content-type").iter().collect();
            assert_eq!(sent, [expected], "{argv:?}");
        }
    }

    #[test]
    fn header_value_need_not_be_ascii() {
        let headers = headers(&args(&["-H", "X-Name: Zoë"])).unwrap();
        assert_eq!(headers["x-name"], "Zoë");
    }

    #[test]
    fn a_repeated_header_keeps_all_its_values() {
        let headers = headers(&args(&["-H", " X-A: 1", "-H", "x-a: 2"])).unwrap();
        assert_eq!(headers.get_all("x-a").iter().collect::<Vec<_>>(), ["1", "2"]);
    }

    #[test]
    fn query_parameters_are_encoded_exactly_once() {
        for (input, expected) in [
            ("x=a b", "x=a+b"),
            ("x=a%20b", "x=a+b"),
            ("x=100%", "x=100%25"),
            ("x=a&b", "x=a%26b"),
            ("na%20me=1", "na+me=1"),
            ("f=%E4", "f=%E4"),
        ] {
            let args = args(&["--query", input]);
            let name = connect::function("env", None).unwrap();
            assert_eq!(
                path(&args, &name).unwrap(),
                format!("/function/env?{expected}"),
                "{input}"
            );
        }
    }

    #[test]
    fn signature_matches_the_hmac_sha256_test_vector() {
        assert_eq!(
            signature("key", b"The quick brown fox jumps over the lazy dog"),
            "sha256=f7bc83f430538424b13298e6aa6fb143ef4d59a14946175997479dbc2d1a3cd8"
        );
    }
}
