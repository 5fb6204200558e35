//! Parts of lists: `?state=`, `?after=` and `?limit=` work for every table of the API.

use axum::{
    body::to_bytes,
    extract::Request,
    http::header,
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::MethodRouter,
};
use daemon_http::{body::UrlQuery, problem::Problem};
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{State, schema::Row};

/// The part of a list that a caller wants.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub(crate) struct Part {
    /// Only rows in this state or phase.
    state: Option<String>,
    /// Only the rows behind the one with this key.
    after: Option<String>,
    /// The most rows.
    limit: Option<usize>,
}

/// The type of a list's rows.
#[derive(Clone, Copy)]
pub(crate) struct RowType {
    /// The form of their keys.
    pub(crate) key: &'static str,
    /// Their field with the state.
    pub(crate) state: Option<&'static str>,
    read: fn(&Value) -> serde_json::Result<Label>,
}

/// The key, the short key and the state of a row.
struct Label(String, Option<String>, Option<String>);

impl RowType {
    pub(crate) fn of<R: Row + DeserializeOwned>() -> Self {
        // The command line also reads rows from a `&Value`, so both share one copy of that large generic code.
        let read = |value: &Value| {
            let row = R::deserialize(value)?;
            Ok(Label(row.key(), row.short_key(), row.state().map(str::to_owned)))
        };
        Self { key: R::KEY, state: R::STATE, read }
    }
}

/// Lets the callers of a handler choose parts of its list.
pub(crate) fn with_parts(handler: MethodRouter<State>, rows: RowType) -> MethodRouter<State> {
    handler.layer(middleware::from_fn(move |query: UrlQuery<Part>, request: Request, next: Next| {
        part(rows, query, request, next)
    }))
}

async fn part(rows: RowType, UrlQuery(part): UrlQuery<Part>, request: Request, next: Next) -> Response {
    let response = next.run(request).await;
    let is_whole = part.state.is_none() && part.after.is_none() && part.limit.is_none();
    if is_whole || !response.status().is_success() {
        return response;
    }
    let json = to_bytes(response.into_body(), usize::MAX).await.unwrap_or_default();
    match part.of(rows, &json) {
        Ok(chosen) => ([(header::CONTENT_TYPE, "application/json")], Value::Array(chosen).to_string()).into_response(),
        Err(refusal) => Problem::from(refusal).into_response(),
    }
}

/// Returns the rows of a list that `?state=` and `?limit=` would choose.
///
/// # Errors
/// If the list can't be read, or its rows have no state to choose by.
pub fn part_of_list<R: Row + DeserializeOwned>(
    json: &[u8],
    state: Option<String>,
    limit: Option<usize>,
) -> Result<Vec<Value>, Refusal> {
    Part { state, after: None, limit }.of(RowType::of::<R>(), json)
}

impl Part {
    fn of(self, row_type: RowType, json: &[u8]) -> Result<Vec<Value>, Refusal> {
        let malformed = |text| Refusal::new(Code::Malformed, text);
        let unreadable = |error| Refusal::new(Code::Unavailable, format!("cannot read the list: {error}"));
        let values: Vec<Value> = serde_json::from_slice(json).map_err(unreadable)?;
        let labels: Vec<Label> = values.iter().map(row_type.read).collect::<Result<_, _>>().map_err(unreadable)?;
        if self.state.is_some() && row_type.state.is_none() && !labels.is_empty() {
            return Err(malformed("this list can't be filtered by state: leave out 'state'".to_owned()));
        }
        let first = self.after.map_or(Ok(0), |after| behind(&labels, &after, row_type.key)).map_err(malformed)?;
        let is_meant = |Label(.., known): &Label| {
            self.state
                .as_ref()
                .is_none_or(|state| known.as_ref().is_some_and(|known| known.eq_ignore_ascii_case(state)))
        };
        let rows = labels.iter().zip(values).skip(first).filter(|(label, _)| is_meant(label));
        Ok(rows.map(|(_, value)| value).take(self.limit.unwrap_or(usize::MAX)).collect())
    }
}

/// Returns the position behind the row with a key, which has this form.
fn behind(labels: &[Label], after: &str, form: &str) -> Result<usize, String> {
    if let Some(at) = labels.iter().rposition(|Label(key, ..)| key == after) {
        return Ok(at + 1);
    }
    let mut short = labels.iter().enumerate().filter(|(_, Label(_, short, _))| short.as_deref() == Some(after));
    match (short.next(), short.next()) {
        (Some((at, _)), None) => Ok(at + 1),
        (Some((_, Label(key, ..))), Some(_)) => {
            Err(format!("several rows match '{after}': use {form}, such as '{key}'"))
        }
        (None, _) => Err(format!("the list no longer contains '{after}': read the list again from the start")),
    }
}

#[cfg(test)]
mod tests {
    use kernel::{ContractId, NodeId};

    use super::*;
    use daemon_schema::{Amounts, HostedWorkload};

    const SHARED: ContractId = ContractId([1; 16]);
    const OTHER: ContractId = ContractId([2; 16]);

    fn read(state: Option<&str>, after: Option<String>, limit: Option<usize>) -> Result<String, String> {
        let rows =
            [(OTHER, "a", "Running"), (SHARED, "b", "Failed"), (SHARED, "c", "Running"), (SHARED, "d", "Running")];
        let rows = rows.map(|(contract, workload, status)| HostedWorkload {
            workload: workload.to_owned(),
            contract,
            borrower: NodeId([3; 32]),
            status: Some(status.to_owned()),
            reason: None,
            since: None,
            resources: Amounts(Default::default()),
            price: None,
        });
        let part = Part { state: state.map(str::to_owned), after, limit };
        let chosen = part.of(RowType::of::<HostedWorkload>(), &serde_json::to_vec(&rows).unwrap());
        Ok(chosen.map_err(|refusal| refusal.text())?.iter().filter_map(|row| row["workload"].as_str()).collect())
    }

    #[test]
    fn pages_continue_behind_the_last_row_and_leave_other_states_out() {
        assert_eq!(read(None, None, Some(2)), Ok("ab".to_owned()));
        assert_eq!(read(None, Some(format!("{SHARED}/b")), Some(2)), Ok("cd".to_owned()));
        assert_eq!(read(None, Some(format!("{SHARED}/d")), Some(2)), Ok(String::new()));
        assert_eq!(read(Some("running"), Some(format!("{OTHER}/a")), None), Ok("cd".to_owned()));
        assert_eq!(read(Some("Failed"), None, Some(9)), Ok("b".to_owned()));
        assert!(read(None, Some("x".to_owned()), None).is_err());
    }

    #[test]
    fn a_part_of_a_key_is_enough_unless_several_rows_have_it() {
        assert_eq!(read(None, Some(OTHER.to_string()), None), Ok("bcd".to_owned()));
        let refusal = read(None, Some(SHARED.to_string()), None).unwrap_err();
        assert!(refusal.ends_with(&format!("use contract/workload, such as '{SHARED}/b'")), "{refusal}");
    }
}
