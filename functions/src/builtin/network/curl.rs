//! `curl`: fetches a URL. It supports the curl options that are used in lessons.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, LOCATION};
use hyper::{HeaderMap, Method, Response, Uri};
use lexopt::prelude::{Long, Short, Value};
use tokio::time::timeout;
use url::Url;

use super::connect::Target;
use super::exchange::{Exchange, read_body};
use super::{tls, words};
use crate::args;
use crate::builtin::call::{Call, CallError, CallResponse, Reply};
use crate::failure::Failure;

/// The time limit for the whole call, including redirects.
const TIMEOUT: Duration = Duration::from_secs(15);

const MAX_BODY_BYTES: usize = 1024 * 1024;

const MAX_REDIRECTS: usize = 5;

pub(crate) async fn handle(call: Call) -> Reply {
    let line = call.line(
        "a URL such as http://gateway:8080/healthz, optionally preceded by -i, -I, -L, -k, -X, -H or -d,",
    )?;
    let options = Options::read(line)?;
    timeout(TIMEOUT, fetch(options)).await.unwrap_or_else(|_| {
        Err(CallError::with_status(
            504,
            format!("The request timed out after {} seconds.", TIMEOUT.as_secs()),
        ))
    })
}

/// The options of a call.
#[derive(Debug, Default)]
struct Options {
    address: String,
    method: Option<Method>,
    headers: HeaderMap,
    data: Option<String>,
    /// Whether to show the response's status line and headers.
    head: bool,
    follow: bool,
    insecure: bool,
}

impl Options {
    fn read(line: &str) -> Result<Self, CallError> {
        let mut words = words::split(line)?;
        // Ignore a leading `curl`, because users often paste the whole command.
        if words.first().is_some_and(|word| word == "curl") {
            words.remove(0);
        }
        Self::parse(words).map_err(|error| {
            CallError::new(format!(
                "{error}. This curl supports -i, -I, -L, -k, -s, -X, -H and -d."
            ))
        })
    }

    fn parse(words: Vec<std::ffi::OsString>) -> Result<Self, Failure> {
        let mut options = Self::default();
        let mut parser = args::parser(words);
        while let Some(argument) = parser.next()? {
            match argument {
                Short('i') | Long("include") => options.head = true,
                Short('I') | Long("head") => {
                    options.head = true;
                    options.method = Some(Method::HEAD);
                }
                Short('L') | Long("location") => options.follow = true,
                Short('k') | Long("insecure") => options.insecure = true,
                Short('s' | 'S' | 'f') | Long("silent" | "show-error" | "fail") => {}
                Short('X') | Long("request") => {
                    let text = args::text(&mut parser)?;
                    let bad = |_| Failure::Usage(format!("`{text}` is not a valid method"));
                    options.method = Some(text.parse().map_err(bad)?);
                }
                Short('H') | Long("header") => {
                    let text = args::text(&mut parser)?;
                    let (name, value) = header(&text).ok_or_else(|| {
                        Failure::Usage(format!(
                            "`{text}` is not a valid header such as `Accept: text/html`"
                        ))
                    })?;
                    options.headers.append(name, value);
                }
                Short('d') | Long("data" | "data-raw") => options.data = Some(args::text(&mut parser)?),
                Value(address) if options.address.is_empty() => options.address = args::utf8(address)?,
                other => return Err(other.unexpected().into()),
            }
        }
        if options.address.is_empty() {
            return Err(Failure::Usage("the URL is missing".to_owned()));
        }
        Ok(options)
    }
}

fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((
        name.trim().parse().ok()?,
        value.trim().as_bytes().try_into().ok()?,
    ))
}

async fn fetch(mut options: Options) -> Reply {
    let config = if options.insecure {
        tls::insecure_config()
    } else {
        tls::verifying_config()
    };
    let (mut target, mut uri) = Target::parse(&options.address)?;
    if options.data.is_some() && !options.headers.contains_key(CONTENT_TYPE) {
        let form = HeaderValue::from_static("application/x-www-form-urlencoded");
        options.headers.insert(CONTENT_TYPE, form);
    }
    let default_method = if options.data.is_some() {
        Method::POST
    } else {
        Method::GET
    };
    let method = options.method.clone().unwrap_or(default_method);
    let body = Bytes::from(options.data.take().unwrap_or_default());
    for _ in 0..=MAX_REDIRECTS {
        let mut exchange = Exchange::open(&target, &config).await?;
        let response = exchange
            .send(method.clone(), &uri, &options.headers, body.clone())
            .await?;
        let next = options
            .follow
            .then(|| redirect_url(&response, &target, &uri))
            .flatten();
        let Some(address) = next else {
            return page(response, options.head, &target).await;
        };
        let previous = target;
        (target, uri) = Target::parse(&address)?;
        // Like curl, drop these headers on a redirect to another scheme, host or port.
        if target != previous {
            for name in [AUTHORIZATION, COOKIE, HOST] {
                options.headers.remove(name);
            }
        }
    }
    Err(CallError::with_status(
        502,
        format!("{} redirected too many times.", target.host),
    ))
}

/// Returns the URL that a response redirects to.
fn redirect_url(response: &Response<Incoming>, target: &Target, uri: &Uri) -> Option<String> {
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    if !response.status().is_redirection() {
        return None;
    }
    resolve_location(target, uri, location)
}

/// Resolves an absolute or relative `location` against the request's URL.
fn resolve_location(target: &Target, uri: &Uri, location: &str) -> Option<String> {
    let scheme = if target.tls { "https" } else { "http" };
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let base = Url::parse(&format!("{scheme}://{}{path}", target.authority())).ok()?;
    Some(base.join(location).ok()?.into())
}

async fn page(response: Response<Incoming>, with_head: bool, target: &Target) -> Reply {
    let (head, body) = response.into_parts();
    let body = read_body(body, MAX_BODY_BYTES, &target.host).await?;
    if !with_head {
        let kind = head.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        return Ok(CallResponse::new(
            kind.unwrap_or("application/octet-stream"),
            body,
        ));
    }
    let mut text = format!("{:?} {}\n", head.version, head.status).into_bytes();
    for (name, value) in &head.headers {
        text.extend(format!("{name}: ").as_bytes());
        text.extend(value.as_bytes());
        text.push(b'\n');
    }
    text.push(b'\n');
    text.extend(body);
    Ok(CallResponse::text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_curl_command_is_parsed() {
        let options = Options::read("curl -sL -X PUT -H 'X-A: Zoë' -d 'x=1' http://a/").unwrap();
        assert_eq!((options.address.as_str(), options.follow), ("http://a/", true));
        assert_eq!(options.method, Some(Method::PUT));
        assert_eq!(options.headers["x-a"], "Zoë");
        assert_eq!(options.data.as_deref(), Some("x=1"));
        assert!(
            Options::read("-i")
                .unwrap_err()
                .sentence
                .contains("the URL is missing")
        );
        assert!(Options::read("--upload-file x http://a").is_err());
    }

    #[test]
    fn absolute_and_relative_redirects_are_resolved() {
        let (target, uri) = Target::parse("https://a:444/b/c/d?e=f").unwrap();
        for (location, expected) in [
            ("http://other/x", "http://other/x"),
            ("//other/x", "https://other/x"),
            ("/x", "https://a:444/x"),
            ("x", "https://a:444/b/c/x"),
            ("x/y.html", "https://a:444/b/c/x/y.html"),
            ("./", "https://a:444/b/c/"),
            ("../x?y", "https://a:444/b/x?y"),
            ("../../../x", "https://a:444/x"),
            ("?g=h", "https://a:444/b/c/d?g=h"),
        ] {
            assert_eq!(
                resolve_location(&target, &uri, location).as_deref(),
                Some(expected),
                "{location}"
            );
        }
    }
}
