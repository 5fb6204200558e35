//! Builds the API paths of commands, which contain text that users typed.
//!
//! User text always stays one path segment. So a mistyped name may select another object of the same kind, but never
//! another API call.

use std::{fmt::Display, marker::PhantomData};

use daemon_schema::ApiError;
use reqwest::Url;

/// A route of the API. A GET request returns a `Reply`, and a POST or PUT request takes a `Body`.
pub struct Route<Reply = (), Body = ()> {
    path: ApiPath,
    types: PhantomData<fn(Body) -> Reply>,
}

/// The path and the query of any route.
#[derive(Debug, Clone)]
pub struct ApiPath {
    /// Each `{ARGUMENT}` in it stands for one of the names, and is what errors call that.
    pattern: &'static str,
    /// Ids or names that the user has typed, or the daemon has returned.
    names: Vec<String>,
    query: Vec<(&'static str, String)>,
}

impl<Reply, Body> Route<Reply, Body> {
    pub(super) const fn new(pattern: &'static str, names: Vec<String>) -> Self {
        Self { path: ApiPath { pattern, names, query: Vec::new() }, types: PhantomData }
    }

    /// Adds a query parameter. The request fails if its value is empty.
    pub fn with_query(self, field: &'static str, value: impl Display) -> Self {
        self.with_optional(field, Some(value))
    }

    /// Adds a query parameter if it has a value.
    pub fn with_optional(self, field: &'static str, value: Option<impl Display>) -> Self {
        Self { path: self.path.with_optional(field, value), ..self }
    }
}

impl<Reply, Body> Clone for Route<Reply, Body> {
    fn clone(&self) -> Self {
        Self { path: self.path.clone(), types: PhantomData }
    }
}

impl<Reply, Body> From<Route<Reply, Body>> for ApiPath {
    fn from(route: Route<Reply, Body>) -> Self {
        route.path
    }
}

impl ApiPath {
    /// Adds a query parameter if it has a value.
    pub fn with_optional(mut self, field: &'static str, value: Option<impl Display>) -> Self {
        self.query.extend(value.map(|value| (field, value.to_string())));
        self
    }

    /// Returns the full URL of this path at a daemon.
    ///
    /// # Errors
    /// If a name or a value is empty, for example from an unset shell variable, or a name can't be a path segment.
    pub(crate) fn to_url(&self, base: &Url) -> Result<Url, ApiError> {
        let mut names = self.names.iter();
        let mut segments = Vec::new();
        for segment in self.pattern.split('/').skip(1) {
            segments.push(match segment.strip_circumfix('{', '}') {
                Some(argument) => segment_of(argument, names.next().map_or("", String::as_str))?,
                None => segment,
            });
        }
        let mut url = base.clone();
        // This can't fail: the address of an endpoint has a host, and so can have a path.
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(segments);
        }
        for (field, value) in &self.query {
            url.query_pairs_mut().append_pair(field, trim_name(field, value)?);
        }
        Ok(url)
    }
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
        let url = routes::member(node).path.to_url(&base);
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
            route.path.to_url(&base).unwrap().as_str(),
            "https://host/behind/v1/intents/a&b/logs?workload=x%26from%3D9+%C3%BC"
        );
        assert!(routes::intents().with_query("workload", "").path.to_url(&base).is_err());
    }
}
