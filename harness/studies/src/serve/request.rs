//! Validates requests and maps them to routes.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use hyper::header::{ALLOW, HOST, HeaderName};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use splitbrain_reports::store::Filter;

/// The target of a valid request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The list of store entries.
    List {
        /// The search.
        filter: Filter,
        /// The page of the list, from 1.
        page: usize,
        /// The directory of the entry whose children are listed, or `None` for the top level.
        below: Option<PathBuf>,
    },
    /// A file or directory in the store.
    Path {
        /// The decoded path components. None is empty, `.` or `..`, or contains a slash or a control
        /// character.
        names: Vec<Vec<u8>>,
        /// Whether to serve a page from another version even though its scripts are blocked.
        without_scripts: bool,
    },
}

/// The status and reason of a rejected request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    pub(super) status: StatusCode,
    pub(super) why: &'static str,
    pub(super) header: Option<(HeaderName, &'static str)>,
}

fn refused<T>(status: StatusCode, why: &'static str) -> Result<T, Rejection> {
    Err(Rejection {
        status,
        why,
        header: None,
    })
}

/// Validates a request to the server on `port`, and returns its route.
pub(super) fn check(head: &Parts, port: u16) -> Result<Route, Rejection> {
    if !has_our_host(head, port) {
        // Prevents DNS rebinding, where a foreign host name resolves to this machine.
        return refused(
            StatusCode::MISDIRECTED_REQUEST,
            "This server only accepts the host names 127.0.0.1 and localhost.",
        );
    }
    if head.method != Method::GET && head.method != Method::HEAD {
        return Err(Rejection {
            status: StatusCode::METHOD_NOT_ALLOWED,
            why: "The store is read-only. Use GET or HEAD.",
            header: Some((ALLOW, "GET, HEAD")),
        });
    }
    let query = head.uri.query().unwrap_or_default();
    match head.uri.path() {
        "/" => list(query),
        path => match path.strip_prefix("/files/") {
            Some(path) => Ok(Route::Path {
                names: names(path)?,
                without_scripts: query == "without-scripts",
            }),
            None => refused(StatusCode::NOT_FOUND, "Not found."),
        },
    }
}

/// Whether the request has exactly one Host header, and both it and any host in the request target name this
/// server.
fn has_our_host(head: &Parts, port: u16) -> bool {
    let is_ours = |host: &str| {
        let (name, host_port) = host.rsplit_once(':').unwrap_or((host, "80"));
        let is_local = name == "127.0.0.1" || name.eq_ignore_ascii_case("localhost");
        is_local && host_port.bytes().all(|byte| byte.is_ascii_digit()) && host_port.parse() == Ok(port)
    };
    let mut hosts = head.headers.get_all(HOST).iter();
    let only = hosts.next().filter(|_| hosts.next().is_none());
    let target = head.uri.authority().is_none_or(|target| is_ours(target.as_str()));
    target && only.and_then(|host| host.to_str().ok()).is_some_and(is_ours)
}

fn list(query: &str) -> Result<Route, Rejection> {
    let (mut filter, mut page, mut below) = (Filter::default(), 1, None);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let Some(value) = decoded(&value.replace('+', " ")) else {
            return refused(
                StatusCode::BAD_REQUEST,
                "The query string is not correctly URL-encoded.",
            );
        };
        let text = String::from_utf8_lossy(&value).trim().to_owned();
        match name {
            "q" => filter.query = text,
            "verdict" => filter.verdict = text,
            "from" => filter.from = text,
            "to" => filter.to = text,
            "page" => page = text.parse().unwrap_or(1).max(1),
            // This path is only compared with indexed entries, and never opened.
            "below" => below = Some(PathBuf::from(OsString::from_vec(value))),
            _ => {}
        }
    }
    Ok(Route::List { filter, page, below })
}

/// The components of a URL path. It is split before decoding, so an encoded slash is not a separator.
fn names(path: &str) -> Result<Vec<Vec<u8>>, Rejection> {
    let path = path.strip_suffix('/').unwrap_or(path);
    if path.is_empty() {
        return Ok(Vec::new());
    }
    let is_safe = |name: &[u8]| {
        !name.is_empty()
            && name != b"."
            && name != b".."
            && !name
                .iter()
                .any(|byte| *byte == b'/' || *byte == b'\\' || byte.is_ascii_control())
    };
    let safe = |part: &str| decoded(part).filter(|name| is_safe(name));
    match path.split('/').map(safe).collect() {
        Some(names) => Ok(names),
        None => refused(StatusCode::BAD_REQUEST, "This path is not within the store."),
    }
}

/// Percent-decodes the text once. Returns `None` if an escape is malformed.
fn decoded(text: &str) -> Option<Vec<u8>> {
    // The crate would leave an incomplete escape as it is.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_valid = text.split('%').skip(1).all(is_escape);
    is_valid.then(|| percent_encoding::percent_decode_str(text).collect())
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    fn route(method: &str, target: &str, hosts: &[&str]) -> Result<Route, StatusCode> {
        let mut request = Request::builder().method(method).uri(target);
        for host in hosts {
            request = request.header(HOST, *host);
        }
        let head = request.body(()).unwrap().into_parts().0;
        check(&head, 8_117).map_err(|refused| refused.status)
    }

    fn path(target: &str) -> Result<Vec<Vec<u8>>, StatusCode> {
        match route("GET", target, &["localhost:8117"])? {
            Route::Path { names, .. } => Ok(names),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_loopback_host_names_are_accepted() {
        for good in ["127.0.0.1:8117", "localhost:8117", "LocalHost:8117"] {
            assert!(route("GET", "/", &[good]).is_ok(), "{good}");
        }
        for bad in [
            "",
            "127.0.0.1",
            "localhost",
            "127.0.0.1:80",
            "127.0.0.1:+8117",
            "evil.example:8117",
            "evil.example",
            "localhost.evil.example:8117",
            "127.0.0.1.evil.example:8117",
            "user@127.0.0.1:8117",
            "[::1]:8117",
        ] {
            assert_eq!(
                route("GET", "/", &[bad]),
                Err(StatusCode::MISDIRECTED_REQUEST),
                "{bad}"
            );
        }
        for hosts in [&[][..], &["127.0.0.1:8117", "evil.example"]] {
            assert_eq!(
                route("GET", "/", hosts),
                Err(StatusCode::MISDIRECTED_REQUEST),
                "{hosts:?}"
            );
        }
        let elsewhere = route("GET", "http://evil.example/", &["127.0.0.1:8117"]);
        assert_eq!(elsewhere, Err(StatusCode::MISDIRECTED_REQUEST));
    }

    #[test]
    fn only_get_and_head_are_allowed() {
        for method in ["POST", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE"] {
            let refused = route(method, "/", &["localhost:8117"]);
            assert_eq!(refused, Err(StatusCode::METHOD_NOT_ALLOWED), "{method}");
        }
    }

    #[test]
    fn paths_stay_below_the_store() {
        assert_eq!(path("/files/").unwrap(), Vec::<Vec<u8>>::new());
        assert_eq!(
            path("/files/a%20b/c%FF/").unwrap(),
            [b"a b".to_vec(), b"c\xff".to_vec()]
        );
        // Paths are decoded only once.
        assert_eq!(path("/files/%252e%252e").unwrap(), [b"%2e%2e".to_vec()]);
        for bad in [
            "/files/..",
            "/files/../etc/passwd",
            "/files/a/../../b",
            "/files/%2e%2e/b",
            "/files/%2E./b",
            "/files/.",
            "/files/a/./b",
            "/files//etc/passwd",
            "/files/a//b",
            "/files/..%2fb",
            "/files/a%2fb",
            "/files/a%5c..%5cb",
            "/files/a%00b",
            "/files/a%0ab",
            "/files/%",
            "/files/%4",
            "/files/%zz",
        ] {
            assert_eq!(path(bad), Err(StatusCode::BAD_REQUEST), "{bad}");
        }
        for unknown in ["/file", "/files", "/../etc/passwd", "/etc/passwd", "/files.txt"] {
            assert_eq!(
                route("GET", unknown, &["localhost:8117"]),
                Err(StatusCode::NOT_FOUND),
                "{unknown}"
            );
        }
    }

    #[test]
    fn a_search_is_decoded() {
        let list = |target| route("GET", target, &["localhost:8117"]);
        let expected = |query: &str, page| {
            Ok(Route::List {
                filter: Filter {
                    query: query.to_owned(),
                    ..Filter::default()
                },
                page,
                below: None,
            })
        };
        assert_eq!(list("/?q=stale+read%3C&page=3"), expected("stale read<", 3));
        assert_eq!(list("/?page=-1&q=%ff"), expected("\u{fffd}", 1));
        assert_eq!(list("/?q=%"), Err(StatusCode::BAD_REQUEST));
        let below = Route::List {
            filter: Filter::default(),
            page: 1,
            below: Some("a b/1".into()),
        };
        assert_eq!(list("/?below=a%20b%2F1"), Ok(below));
    }
}
