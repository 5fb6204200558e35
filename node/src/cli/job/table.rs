//! The lines of `tasks.tsv`.

use daemon::api::schema::TaskResult;

use crate::cli::cells::short_node_id;

pub(super) const HEADER: &str = "task\tvalue\texit\tprovider\tstart\tseconds\n";

pub(super) fn line(result: &TaskResult) -> String {
    let TaskResult { task, value, failure, node, started_at, duration_ms, .. } = result;
    let exit = failure.as_ref().map_or_else(
        || "0".to_owned(),
        |it| it.exit_code.map_or_else(|| it.cause.to_string(), |code| code.to_string()),
    );
    let value = field(value);
    let start = i64::try_from(started_at.0)
        .ok()
        .and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok())
        .unwrap_or_default();
    let provider = field(&node.as_ref().map(short_node_id).unwrap_or_default());
    format!("{task}\t{value}\t{exit}\t{provider}\t{start:.0}\t{}.{:03}\n", duration_ms / 1000, duration_ms % 1000)
}

/// Returns text as a field that spreadsheets and CSV readers take for text. Most values need no change.
fn field(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    if text.starts_with('"') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else if text.trim_start().starts_with(['=', '+', '-', '@'])
        && text.split_whitespace().any(|it| it.parse::<f64>().is_err())
    {
        format!("'{text}")
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_values_that_would_be_misread_are_changed() {
        for plain in ["a \"b\"", "-0.5", "-1e-3 4", "x=1", ""] {
            assert_eq!(super::field(plain), plain);
        }
        assert_eq!(["\"To be", "=1+1", "-A1", "\t@x"].map(super::field), ["\"\"\"To be\"", "'=1+1", "'-A1", "' @x"]);
    }
}
