//! Builds the API paths of commands, which contain text that users typed.
//!
//! User text always stays one path segment. So a mistyped name may select another object of the same kind, but never
//! another API call.

use daemon::api::schema::ApiError;
use reqwest::Url;

/// A path and its query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiPath {
    segments: Vec<String>,
    query: Vec<(&'static str, String)>,
}

impl From<&'static str> for ApiPath {
    /// Takes a constant path, such as `/v1/zones`.
    fn from(path: &'static str) -> Self {
        let segments = path.trim_start_matches('/').split('/').map(str::to_owned).collect();
        Self { segments, query: Vec::new() }
    }
}

impl ApiPath {
    /// Appends an id or a name that the user typed or the daemon returned; `argument` is the command's name for it in
    /// errors.
    ///
    /// # Errors
    /// If the text is empty, for example from an unset shell variable, or can't be a path segment.
    pub(crate) fn push_name(mut self, argument: &'static str, text: &str) -> Result<Self, ApiError> {
        let text = trim_name(argument, text)?;
        // URLs can't have these segments: `.` and `..` are resolved away, and parsers strip tabs and line breaks.
        if matches!(text, "." | "..") || text.contains(['\t', '\n', '\r']) {
            return Err(refused(format!("{argument} {text:?} is not a valid id or name")));
        }
        self.segments.push(text.to_owned());
        Ok(self)
    }

    /// Appends a constant segment, such as `share`.
    pub(crate) fn push(mut self, word: &'static str) -> Self {
        self.segments.push(word.to_owned());
        self
    }

    /// Adds a query parameter.
    ///
    /// # Errors
    /// If the text is empty.
    pub(crate) fn with_query(mut self, field: &'static str, text: &str) -> Result<Self, ApiError> {
        self.query.push((field, trim_name(field, text)?.to_owned()));
        Ok(self)
    }

    /// Returns the full URL of this path at a daemon.
    pub(crate) fn to_url(&self, base: &Url) -> Url {
        let mut url = base.clone();
        // Can't fail: `Client` accepts only base URLs with a host, and those can have a path.
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(&self.segments);
        }
        if !self.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&self.query);
        }
        url
    }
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

    fn removed(node: &str) -> Result<String, String> {
        let base = Url::parse("http://127.0.0.1:7410").map_err(|error| error.to_string())?;
        let path = ApiPath::from("/v1/domain/members").push_name("NODE", node).map_err(|error| error.to_string())?;
        Ok(path.to_url(&base).to_string())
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
        let path = ApiPath::from("/v1/intents")
            .push_name("ID", "a&b")
            .unwrap()
            .push("logs")
            .with_query("workload", "x&from=9 ü");
        assert_eq!(
            path.unwrap().to_url(&base).as_str(),
            "https://host/behind/v1/intents/a&b/logs?workload=x%26from%3D9+%C3%BC"
        );
        assert!(ApiPath::from("/v1/intents").with_query("workload", "").is_err());
    }
}
