//! Filters for list calls: the fields in the body must match those of a row.

use axum::extract::{FromRequest, Request};
use daemon_http::{
    body::{Raw, lower_names},
    problem::Problem,
};
use federation::interconnect::local_name;
use schemars::json_schema;
use serde_json::{Map, Value};

use crate::operation::{Input, Operation};

/// The fields of a call's body.
#[derive(Debug, Default)]
pub(super) struct Filter(Map<String, Value>);

impl<S: Send + Sync> FromRequest<S> for Filter {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let Raw(body) = Raw::from_request(request, state).await?;
        Self::read(&body)
    }
}

impl Input for Filter {
    fn describe(operation: &mut Operation<'_>) {
        operation.accepts_json(json_schema!({ "type": "object" }));
    }
}

impl Filter {
    /// Parses a body; an empty one selects all rows.
    ///
    /// # Errors
    /// When it is not a JSON object.
    fn read(body: &[u8]) -> Result<Self, Problem> {
        if body.iter().all(u8::is_ascii_whitespace) {
            return Ok(Self::default());
        }
        let invalid = |error: serde_json::Error| Problem::malformed(format!("invalid body: {error}"));
        let fields: Map<String, Value> = serde_json::from_slice(body).map_err(invalid)?;
        serde_json::from_value(lower_names(Value::Object(fields))).map(Self).map_err(invalid)
    }

    /// Returns the rows that match all fields. Fields that rows don't have are ignored.
    pub(super) fn of(&self, rows: Vec<Value>) -> Value {
        rows.into_iter().filter(|row| self.0.iter().all(|(name, wanted)| fits(row, name, wanted))).collect()
    }
}

fn fits(row: &Value, name: &str, wanted: &Value) -> bool {
    let is_empty = match wanted {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => false,
    };
    if is_empty {
        return true;
    }
    if let ("zones", Value::Array(zones)) = (name, wanted) {
        return row.get("zoneid").is_none_or(|zone| zones.contains(zone));
    }
    let fields = row.as_object().into_iter().flatten();
    let Some((_, value)) = fields.into_iter().find(|(field, _)| field.eq_ignore_ascii_case(name)) else { return true };
    match (value, wanted) {
        (Value::String(value), Value::String(wanted)) if matches!(name, "name" | "federationname") => {
            local_name(value) == local_name(wanted)
        }
        (Value::Array(all), Value::Array(some)) => some.iter().all(|one| all.contains(one)),
        (value, wanted) => value == wanted,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rows_must_match_all_fields() {
        let row =
            |zone: &str, city: &str| json!({ "zoneid": zone, "city": city, "Registered": false, "name": "fed-1" });
        let rows = vec![row("zone-0001", "Turin"), row("zone-0002", "Turin"), row("zone-0003", "Madrid")];
        for (wanted, count) in [
            (json!({}), 3),
            (json!({ "zoneid": "", "city": null, "zones": [] }), 3),
            (json!({ "zoneid": "zone-0002" }), 1),
            (json!({ "city": "Turin", "region": "EU" }), 2),
            (json!({ "city": "Turin", "zoneid": "zone-0003" }), 0),
            (json!({ "zones": ["zone-0001", "zone-0003"] }), 2),
            (json!({ "registered": true }), 0),
            (json!({ "name": "Fed_1", "ZoneId": "zone-0001" }), 1),
        ] {
            let shown = Filter::read(wanted.to_string().as_bytes()).unwrap().of(rows.clone());
            assert_eq!(shown.as_array().map(Vec::len), Some(count), "{wanted}");
        }
        assert!(Filter::read(b" ").is_ok());
        assert!(Filter::read(b"[]").is_err());
    }
}
