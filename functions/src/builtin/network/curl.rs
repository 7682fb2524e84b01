//! `curl`: fetches a page, with the options of `curl` that lessons use.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, LOCATION};
use hyper::{HeaderMap, Method, Response, Uri};
use lexopt::prelude::{Long, Short, Value};
use tokio::time::timeout;
use url::Url;

use super::connect::Target;
use super::exchange::{Exchange, whole};
use super::{tls, words};
use crate::args;
use crate::builtin::call::{Answer, Call, Refusal, Reply};
use crate::tools::Failure;

/// The time limit for the whole call, including redirects.
const TIME: Duration = Duration::from_secs(15);

const LONGEST: usize = 1024 * 1024;

const MOST_REDIRECTIONS: usize = 5;

pub(crate) async fn answer(call: Call) -> Reply {
    let line = call.line(
        "a URL such as http://gateway:8080/healthz, optionally preceded by -i, -I, -L, -k, -X, -H or -d,",
    )?;
    let wish = Wish::read(line)?;
    timeout(TIME, fetch(wish)).await.unwrap_or_else(|_| {
        Err(Refusal::with_status(
            504,
            format!("The request timed out after {} seconds.", TIME.as_secs()),
        ))
    })
}

/// The options of a call.
#[derive(Debug, Default)]
struct Wish {
    address: String,
    method: Option<Method>,
    headers: HeaderMap,
    data: Option<String>,
    /// Whether to show the response's status line and headers.
    head: bool,
    follow: bool,
    insecure: bool,
}

impl Wish {
    fn read(line: &str) -> Result<Self, Refusal> {
        let mut words = words::split(line)?;
        // Users often paste the whole command.
        if words.first().is_some_and(|word| word == "curl") {
            words.remove(0);
        }
        Self::parse(words).map_err(|why| {
            Refusal::new(format!(
                "{why}. This curl supports -i, -I, -L, -k, -s, -X, -H and -d."
            ))
        })
    }

    fn parse(words: Vec<std::ffi::OsString>) -> Result<Self, Failure> {
        let mut wish = Self::default();
        let mut parser = args::parser(words);
        while let Some(argument) = parser.next()? {
            match argument {
                Short('i') | Long("include") => wish.head = true,
                Short('I') | Long("head") => {
                    wish.head = true;
                    wish.method = Some(Method::HEAD);
                }
                Short('L') | Long("location") => wish.follow = true,
                Short('k') | Long("insecure") => wish.insecure = true,
                Short('s' | 'S' | 'f') | Long("silent" | "show-error" | "fail") => {}
                Short('X') | Long("request") => {
                    let text = args::text(&mut parser)?;
                    let bad = |_| Failure::Usage(format!("`{text}` is not a valid method"));
                    wish.method = Some(text.parse().map_err(bad)?);
                }
                Short('H') | Long("header") => {
                    let text = args::text(&mut parser)?;
                    let (name, value) = header(&text).ok_or_else(|| {
                        Failure::Usage(format!(
                            "`{text}` is not a valid header such as `Accept: text/html`"
                        ))
                    })?;
                    wish.headers.append(name, value);
                }
                Short('d') | Long("data" | "data-raw") => wish.data = Some(args::text(&mut parser)?),
                Value(address) if wish.address.is_empty() => wish.address = args::utf8(address)?,
                other => return Err(other.unexpected().into()),
            }
        }
        if wish.address.is_empty() {
            return Err(Failure::Usage("the URL is missing".to_owned()));
        }
        Ok(wish)
    }
}

fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
}

async fn fetch(mut wish: Wish) -> Reply {
    let config = if wish.insecure {
        tls::careless()
    } else {
        tls::careful()
    };
    let (mut target, mut uri) = Target::of(&wish.address)?;
    if wish.data.is_some() && !wish.headers.contains_key(CONTENT_TYPE) {
        let form = HeaderValue::from_static("application/x-www-form-urlencoded");
        wish.headers.insert(CONTENT_TYPE, form);
    }
    let usual = if wish.data.is_some() {
        Method::POST
    } else {
        Method::GET
    };
    let method = wish.method.clone().unwrap_or(usual);
    let body = Bytes::from(wish.data.take().unwrap_or_default());
    for _ in 0..=MOST_REDIRECTIONS {
        let mut exchange = Exchange::open(&target, &config).await?;
        let response = exchange
            .send(method.clone(), &uri, &wish.headers, body.clone())
            .await?;
        let next = wish
            .follow
            .then(|| redirection(&response, &target, &uri))
            .flatten();
        let Some(address) = next else {
            return page(response, wish.head, &target).await;
        };
        let previous = target;
        (target, uri) = Target::of(&address)?;
        // Like curl, drop these headers on a redirect to another scheme, host or port.
        if target != previous {
            for name in [AUTHORIZATION, COOKIE, HOST] {
                wish.headers.remove(name);
            }
        }
    }
    Err(Refusal::with_status(
        502,
        format!("{} redirected too many times.", target.host),
    ))
}

/// Returns the URL that a response redirects to.
fn redirection(response: &Response<Incoming>, target: &Target, uri: &Uri) -> Option<String> {
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    if !response.status().is_redirection() {
        return None;
    }
    followed(target, uri, location)
}

/// Resolves an absolute or relative `location` against the request's URL.
fn followed(target: &Target, uri: &Uri, location: &str) -> Option<String> {
    let scheme = if target.tls { "https" } else { "http" };
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let here = Url::parse(&format!("{scheme}://{}{path}", target.authority())).ok()?;
    Some(here.join(location).ok()?.into())
}

async fn page(response: Response<Incoming>, with_head: bool, target: &Target) -> Reply {
    let (head, body) = response.into_parts();
    let body = whole(body, LONGEST, &target.host).await?;
    if !with_head {
        let kind = head.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        return Ok(Answer::new(kind.unwrap_or("application/octet-stream"), body));
    }
    let mut text = format!("{:?} {}\n", head.version, head.status).into_bytes();
    for (name, value) in &head.headers {
        text.extend(format!("{name}: ").as_bytes());
        text.extend(value.as_bytes());
        text.push(b'\n');
    }
    text.push(b'\n');
    text.extend(body);
    Ok(Answer::text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_curl_command_is_parsed() {
        let wish = Wish::read("curl -sL -X PUT -H 'X-A: b' -d 'x=1' http://a/").unwrap();
        assert_eq!((wish.address.as_str(), wish.follow), ("http://a/", true));
        assert_eq!(wish.method, Some(Method::PUT));
        assert_eq!(wish.headers["x-a"], "b");
        assert_eq!(wish.data.as_deref(), Some("x=1"));
        assert!(
            Wish::read("-i")
                .unwrap_err()
                .sentence
                .contains("the URL is missing")
        );
        assert!(Wish::read("--upload-file x http://a").is_err());
    }

    #[test]
    fn a_redirect_may_be_absolute_or_relative() {
        let (target, uri) = Target::of("https://a:444/b/c/d?e=f").unwrap();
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
                followed(&target, &uri, location).as_deref(),
                Some(expected),
                "{location}"
            );
        }
    }
}
