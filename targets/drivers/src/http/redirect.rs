//! The target of a redirect.

use hyper::Uri;

/// Resolves the `Location` of a response to a request for `target` (RFC 3986, section 5.2). The result has a scheme and a
/// host only if `location` names a server. Returns `None` if it is not an HTTP URL.
pub(super) fn resolve(scheme: &str, target: &str, location: &str) -> Option<Uri> {
    let (reference, path) = (location.split('#').next()?, target.split('?').next()?);
    let absolute = match reference.as_bytes() {
        [] => target.to_owned(),
        [b'?', ..] => format!("{path}{reference}"),
        [b'/', b'/', ..] => format!("{scheme}:{reference}"),
        [b'/', ..] => reference.to_owned(),
        _ if reference.split(['/', '?']).next()?.contains(':') => reference.to_owned(),
        _ => format!("{}/{reference}", path.rsplit_once('/')?.0),
    };
    let uri: Uri = absolute.parse().ok()?;
    let server = match (uri.scheme_str(), uri.authority()) {
        (Some(scheme @ ("http" | "https")), Some(authority)) => format!("{scheme}://{authority}"),
        (None, None) => String::new(),
        _ => return None,
    };
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    format!("{server}/{}{query}", without_dot_segments(uri.path()))
        .parse()
        .ok()
}

/// The path after its first slash, with `.` and `..` applied.
fn without_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    segments.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_reference_is_resolved() {
        for (location, expected) in [
            ("http://n2:80/x?y", Some("http://n2:80/x?y")),
            ("//n2:80/x", Some("https://n2:80/x")),
            ("//n2", Some("https://n2/")),
            ("/x#part", Some("/x")),
            ("x?at=n2:80", Some("/a/b/x?at=n2:80")),
            ("../x/./y", Some("/a/x/y")),
            ("..", Some("/a/")),
            ("?y", Some("/a/b/c?y")),
            ("", Some("/a/b/c?q")),
            ("n2:80", None),
            ("ftp://n2/x", None),
        ] {
            let resolved = resolve("https", "/a/b/c?q", location).map(|uri| uri.to_string());
            assert_eq!(resolved.as_deref(), expected, "{location}");
        }
    }
}
