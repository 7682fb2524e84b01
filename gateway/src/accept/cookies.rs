//! Keeps functions' cookies apart from each other's, and from those of the portal and of apps.
//!
//! Browsers share cookies between all ports of a host. Outside the default namespace, the name of each cookie that a
//! function sets therefore gets the mark `bramble.NAME.NAMESPACE.`, and the function receives only the cookies that
//! have its mark. Functions in the default namespace use unmarked cookies, as in OpenFaaS. No function can set a name
//! that starts with `bramble`, so none can forge a mark.
//!
//! Only the gateway that the client called does this, so it happens once, whichever version the replica's node runs.

use api::{FunctionName, ids::DEFAULT_NAMESPACE};
use http1::{Headers, Name};

const COOKIE: Name = Name::new("cookie");
const SET_COOKIE: Name = Name::new("set-cookie");

/// The start of the names of Bramble's own cookies.
const RESERVED: &str = "bramble";

/// The portal's session cookie, which is never passed to a function.
pub const SESSION_COOKIE: &str = "bramble_session";

/// The start of every mark.
const MARK: &str = "bramble.";

/// The prefixes for which browsers enforce a cookie's attributes. They work only at the start of a name, so the mark
/// follows them.
const BROWSER_PREFIXES: [&str; 4] = ["__host-http-", "__host-", "__http-", "__secure-"];

fn starts_with_ignore_case(text: &[u8], prefix: &str) -> bool {
    text.get(..prefix.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
}

/// Splits a cookie after its browser prefix, which may be empty.
fn split_prefix(cookie: &[u8]) -> (&[u8], &[u8]) {
    let prefix = BROWSER_PREFIXES
        .iter()
        .find(|prefix| starts_with_ignore_case(cookie, prefix));
    cookie.split_at(prefix.map_or(0, |prefix| prefix.len()))
}

/// Returns the mark of `function`, or `None` if its cookies are not marked. Names contain no dots, so no mark is the
/// start of another.
fn mark_of(function: &FunctionName) -> Option<String> {
    let namespace = function.namespace();
    (namespace != DEFAULT_NAMESPACE).then(|| [MARK, function.name(), ".", namespace, "."].concat())
}

/// Returns whether a `Set-Cookie` value uses one of Bramble's reserved names.
///
/// Leading `=` and whitespace are ignored. Browsers send a nameless cookie as its bare value, so `=bramble_session=x`
/// would come back as the portal's cookie.
fn sets_reserved(cookie: &[u8]) -> bool {
    let start = cookie
        .iter()
        .position(|byte| !matches!(byte, b'=' | b' ' | b'\t'));
    starts_with_ignore_case(split_prefix(&cookie[start.unwrap_or(cookie.len())..]).1, RESERVED)
}

/// Adds `mark` to a `Set-Cookie` value. The mark becomes the whole name of a nameless cookie.
fn marked(cookie: &[u8], mark: &str) -> Vec<u8> {
    let cookie = cookie.trim_ascii_start();
    if cookie.iter().find(|byte| matches!(byte, b'=' | b';')) == Some(&b'=') {
        let (prefix, rest) = split_prefix(cookie);
        [prefix, mark.as_bytes(), rest].concat()
    } else {
        [mark.as_bytes(), b"=", cookie].concat()
    }
}

/// Returns a request's cookie as its function set it, or `None` if it lacks `mark`.
fn unmarked(cookie: &[u8], mark: &str) -> Option<Vec<u8>> {
    let (prefix, rest) = split_prefix(cookie);
    let rest = rest.strip_prefix(mark.as_bytes())?;
    let original = match rest.strip_prefix(b"=") {
        Some(nameless) if prefix.is_empty() => nameless.to_vec(),
        _ => [prefix, rest].concat(),
    };
    // A prefix that was hidden behind the mark promises attributes that the browser has not checked.
    (!original.is_empty() && split_prefix(&original).0 == prefix).then_some(original)
}

/// Returns whether a request's cookie belongs to the portal or has a function's mark.
fn is_reserved(cookie: &[u8]) -> bool {
    let name = split_prefix(cookie).1;
    starts_with_ignore_case(name, SESSION_COOKIE) || starts_with_ignore_case(name, MARK)
}

/// Marks the cookies that `function` sets in a response, and removes those with reserved names.
#[inline]
pub(crate) fn mark(function: &FunctionName, response: &mut Headers) {
    response.remove_if(SET_COOKIE, sets_reserved);
    if response.contains(SET_COOKIE)
        && let Some(mark) = mark_of(function)
    {
        let cookies = response.get_all(SET_COOKIE);
        let cookies: Vec<_> = cookies.map(|cookie| marked(cookie, &mark)).collect();
        response.remove(&[SET_COOKIE]);
        for cookie in cookies {
            response.append(SET_COOKIE, cookie);
        }
    }
}

/// Whether the cookies that remain in a request still have their marks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marks {
    /// The request is stored, and will be filtered again.
    Keep,
    /// The request goes to the function.
    Remove,
}

/// Removes the cookies that `function` may not receive from a request. Also merges multiple `Cookie` headers, which
/// HTTP/2 clients may send, because functions use HTTP/1.1.
#[inline]
pub(crate) fn filter(function: &FunctionName, request: &mut Headers, marks: Marks) {
    if request.contains(COOKIE) {
        filter_present(mark_of(function).as_deref(), request, marks);
    }
}

fn filter_present(mark: Option<&str>, request: &mut Headers, marks: Marks) {
    let cookies = || {
        let headers = request.get_all(COOKIE);
        let cookies = headers.flat_map(|header| header.split(|byte| *byte == b';'));
        cookies
            .map(<[u8]>::trim_ascii)
            .filter(|cookie| !cookie.is_empty())
    };
    if mark.is_none() && request.get_all(COOKIE).count() == 1 && !cookies().any(is_reserved) {
        return;
    }
    let visible = |cookie: &[u8]| match (mark, marks) {
        (None, _) => (!is_reserved(cookie)).then(|| cookie.to_vec()),
        (Some(mark), Marks::Keep) => unmarked(cookie, mark).map(|_| cookie.to_vec()),
        (Some(mark), Marks::Remove) => unmarked(cookie, mark),
    };
    let remaining: Vec<_> = cookies().filter_map(visible).collect();
    request.remove(&[COOKIE]);
    if !remaining.is_empty() {
        request.append(COOKIE, remaining.join(&b"; "[..]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(name: Name, values: &[&str], rewrite: impl Fn(&mut Headers)) -> Vec<String> {
        let mut headers = Headers::default();
        for value in values {
            headers.append(name, value);
        }
        rewrite(&mut headers);
        let values = headers.get_all(name);
        values
            .map(|value| String::from_utf8_lossy(value).into_owned())
            .collect()
    }

    fn set_by(function: &str, cookies: &[&str]) -> Vec<String> {
        rewritten(SET_COOKIE, cookies, |headers| {
            mark(&function.parse().unwrap(), headers)
        })
    }

    fn seen_by(function: &str, cookies: &[&str]) -> Vec<String> {
        rewritten(COOKIE, cookies, |headers| {
            filter(&function.parse().unwrap(), headers, Marks::Remove);
        })
    }

    #[test]
    fn only_reserved_cookies_are_removed_from_responses() {
        let cookies = [
            "bramble_session=evil; Path=/",
            "mine=1",
            "=bramble_session=evil",
            " BRAMBLE_session=evil",
            "__Host-bramble_session=evil",
            "bramble.page.ada.id=evil",
            "__Host-Http-bramble.page.ada.id=evil",
            "not_bramble=2; HttpOnly",
        ];
        assert_eq!(set_by("env", &cookies), ["mine=1", "not_bramble=2; HttpOnly"]);
        assert_eq!(set_by("page.ben", &cookies).len(), 2);
    }

    #[test]
    fn default_namespace_receives_neither_the_session_nor_marked_cookies() {
        let visible = |cookies| seen_by("env", cookies);
        assert_eq!(visible(&["a=1; bramble_session=secret; b=2"]), ["a=1; b=2"]);
        assert_eq!(visible(&["__Host-bramble_session=secret;c"]), ["c"]);
        assert_eq!(visible(&["a=1;b=bramble_session"]), ["a=1;b=bramble_session"]);
        assert_eq!(visible(&["a=1", "b=2"]), ["a=1; b=2"]);
        assert!(visible(&["bramble_session_device=secret; __Secure-bramble.page.ada.id=1"]).is_empty());
    }

    #[test]
    fn marked_cookie_returns_only_to_its_function() {
        for (set, stored, received) in [
            ("id=1; Path=/", "bramble.page.ada.id=1; Path=/", "id=1"),
            ("id=a=b", "bramble.page.ada.id=a=b", "id=a=b"),
            ("id=; Max-Age=9", "bramble.page.ada.id=; Max-Age=9", "id="),
            (
                "__Host-id=1; Secure",
                "__Host-bramble.page.ada.id=1; Secure",
                "__Host-id=1",
            ),
            ("__secure-id=1", "__secure-bramble.page.ada.id=1", "__secure-id=1"),
            (
                "__Host-Http-id=1",
                "__Host-Http-bramble.page.ada.id=1",
                "__Host-Http-id=1",
            ),
            ("bare; Path=/", "bramble.page.ada.=bare; Path=/", "bare"),
            (
                "=app_session=evil",
                "bramble.page.ada.=app_session=evil",
                "app_session=evil",
            ),
        ] {
            assert_eq!(set_by("page.ada", &[set]), [stored]);
            let jar = ["app_session=secret; secret", stored.split(';').next().unwrap()];
            assert_eq!(seen_by("page.ada", &jar), [received]);
            for other in ["page.ben", "page.ad", "other.ada", "ada.page"] {
                assert!(seen_by(other, &jar).is_empty(), "{other}: {set}");
            }
        }
    }

    #[test]
    fn mark_cannot_hide_a_browser_prefix() {
        let jar = [
            "bramble.page.ada.__Host-id=1; bramble.page.ada.=__Secure-id=1",
            "__Host-bramble.page.ada.Http-id=1",
        ];
        assert!(seen_by("page.ada", &jar).is_empty());
    }

    #[test]
    fn stored_request_keeps_only_the_functions_cookies_with_their_marks() {
        let stored = rewritten(COOKIE, &["app=secret; bramble.page.ada.id=1"], |headers| {
            filter(&"page.ada".parse().unwrap(), headers, Marks::Keep);
        });
        assert_eq!(stored, ["bramble.page.ada.id=1"]);
    }
}
