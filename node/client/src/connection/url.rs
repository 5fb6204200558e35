//! Builds the URLs of requests, which contain text that users typed.
//!
//! User text always stays one path segment. So a mistyped name may select another object of the same kind, but never
//! another API call.

use daemon_schema::{ApiError, routes::ApiPath};
use reqwest::Url;

/// Returns the full URL of a path at a daemon.
///
/// # Errors
/// If a name or a value is empty, for example from an unset shell variable, or a name can't be a path segment.
pub(super) fn of(path: &ApiPath, base: &Url) -> Result<Url, ApiError> {
    let mut arguments = path.arguments.iter();
    let mut segments = Vec::new();
    for segment in path.pattern.split('/').skip(1) {
        let argument = if segment.starts_with('{') { arguments.next() } else { None };
        segments.push(argument.map_or(Ok(segment), |(argument, text)| segment_of(argument, text))?);
    }
    let mut url = base.clone();
    // This can't fail: the address of an endpoint has a host, and so can have a path.
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().extend(segments);
    }
    for (field, value) in &path.query {
        url.query_pairs_mut().append_pair(field, trim_name(field, value)?);
    }
    Ok(url)
}

fn segment_of<'a>(argument: &str, text: &'a str) -> Result<&'a str, ApiError> {
    let text = trim_name(argument, text)?;
    // URLs can't have these segments: `.` and `..` are resolved away, and parsers strip tabs and line breaks.
    if matches!(text, "." | "..") || text.contains(['\t', '\n', '\r']) {
        return Err(refused(format!("{argument} {text:?} is not a valid id or name")));
    }
    Ok(text)
}

/// Trims a text; an empty one is an error.
fn trim_name<'a>(argument: &str, text: &'a str) -> Result<&'a str, ApiError> {
    let text = text.trim();
    if text.is_empty() { Err(refused(format!("{argument} is empty: give an id or a name"))) } else { Ok(text) }
}

/// Returns the error that the daemon returns for an unknown name.
fn refused(detail: String) -> ApiError {
    ApiError { reason: rear_proto::Code::NotFound.name().into(), detail, ..ApiError::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes;

    fn removed(node: &str) -> Result<String, String> {
        let base = Url::parse("http://127.0.0.1:7410").map_err(|error| error.to_string())?;
        let url = of(&routes::member(node).path, &base);
        url.map(String::from).map_err(|error| error.to_string())
    }

    #[test]
    fn any_name_stays_one_segment_of_the_path() {
        for (name, segment) in [
            ("beta-2", "beta-2"),
            ("a/b", "a%2Fb"),
            ("../../partners/x", "..%2F..%2Fpartners%2Fx"),
            ("%2e%2e", "%252e%252e"),
            (r"..\x", "..%5Cx"),
            ("a?b=c", "a%3Fb=c"),
            ("a#b", "a%23b"),
            ("ü", "%C3%BC"),
            ("…cdEFGH", "%E2%80%A6cdEFGH"),
            ("al pha", "al%20pha"),
            (" beta\n", "beta"),
        ] {
            assert_eq!(removed(name), Ok(format!("http://127.0.0.1:7410/v1/domain/members/{segment}")), "{name}");
        }
    }

    #[test]
    fn invalid_segments_are_refused_with_the_argument() {
        for empty in ["", " ", "\t\n"] {
            assert_eq!(removed(empty), Err("NotFound: NODE is empty: give an id or a name".to_owned()));
        }
        for name in [".", "..", " .. ", "a\nb", "a\tb"] {
            let error = format!("NotFound: NODE {:?} is not a valid id or name", name.trim());
            assert_eq!(removed(name), Err(error));
        }
    }

    #[test]
    fn any_value_stays_one_parameter_of_the_query() {
        let base = Url::parse("https://host/behind/").unwrap();
        let route = routes::logs("a&b").with_query("workload", "x&from=9 ü");
        assert_eq!(
            of(&route.path, &base).unwrap().as_str(),
            "https://host/behind/v1/intents/a&b/logs?workload=x%26from%3D9+%C3%BC"
        );
        assert!(of(&routes::intents().with_query("workload", "").path, &base).is_err());
    }
}
