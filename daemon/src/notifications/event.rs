//! The JSON that the command gets. `docs/guides/notifications.md` promises its fields.

use daemon_schema::Check;
use kernel::Time;
use orchestrator::{
    intent::full_name,
    job_ends::{Announcement, Outcome},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The most characters of a sentence in an event: enough for a problem with its remedy, and little enough for a chat.
const MAX_TEXT: usize = 800;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    /// Stays the same when the event is repeated.
    pub(super) id: String,
    /// The job or the check that it is about. Events with the same subject are delivered in order.
    pub(super) subject: String,
    pub(super) json: Value,
}

impl Event {
    pub(super) fn job_ended(node: &str, Announcement { job, name, user, end }: &Announcement) -> Self {
        let verb = match end.outcome {
            Outcome::Succeeded => "succeeded",
            Outcome::Failed => "failed",
            Outcome::Stopped => "was stopped",
        };
        let mut text = format!("job {} {verb}", full_name(name, *user));
        if let Some(reason) = &end.reason {
            text = format!("{text}: {reason}");
        }
        if end.tasks > 1 {
            text = format!("{text}; {} of {} tasks succeeded", end.succeeded, end.tasks);
        }

        let subject = format!("job-{job}");
        let id = format!("{subject}-{}", end.ended.0);
        let json = json!({
            "id": id,
            "type": "job-ended",
            "node": node,
            "at": end.ended,
            "text": one_line(&text),
            "job": {
                "id": job,
                "name": name,
                "user": user,
                "outcome": end.outcome,
                "reason": end.reason.as_deref().map(one_line),
                "tasks": { "count": end.tasks, "succeeded": end.succeeded, "failed": end.failed },
                "createdAt": end.submitted,
                "startedAt": end.started,
                "endedAt": end.ended,
            },
        });
        Self { id, subject, json }
    }

    pub(super) fn problem_appeared(node: &str, check: &Check, now: Time) -> Self {
        let mut text = format!("problem on {node} ({}): {}", check.id, check.found);
        if let Some(remedy) = &check.remedy {
            text = format!("{text}; {remedy}");
        }
        Self::about_problem("problem-appeared", node, check, now, &text)
    }

    pub(super) fn problem_resolved(node: &str, check: &Check, now: Time) -> Self {
        let text = format!("resolved on {node} ({}), which was: {}", check.id, check.found);
        Self::about_problem("problem-resolved", node, check, now, &text)
    }

    fn about_problem(kind: &str, node: &str, check: &Check, now: Time, text: &str) -> Self {
        let subject = format!("problem-{}", check.id);
        let id = format!("{subject}-{}", now.0);
        let json = json!({ "id": id, "type": kind, "node": node, "at": now, "text": one_line(text), "problem": check });
        Self { id, subject, json }
    }
}

/// Makes a sentence fit for a header of a mail, or for a line of a log. Other nodes have written parts of it.
fn one_line(text: &str) -> String {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ").chars().take(MAX_TEXT).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_one_short_line() {
        assert_eq!(one_line("failed\r\nBcc: eve\u{2028}\u{1b}[0m\n"), "failed Bcc: eve [0m");
        assert_eq!(one_line(&"é".repeat(5000)).chars().count(), MAX_TEXT);
    }
}
