//! Checks the conditions that a scenario sets for the end of a run (`[hold]`).

use kernel::Span;

use crate::{
    outcome::{Measures, Tally, Violation},
    scenario::Conditions,
};

/// Returns the violated conditions.
pub(super) fn check(conditions: &Conditions, age: Span, intents: &Tally, measures: &Measures) -> Vec<Violation> {
    let violation =
        |what: &str, detail: String| Violation { what: what.to_owned(), at_ms: age.0, node: String::new(), detail };
    let mut violations = Vec::new();
    #[allow(clippy::cast_precision_loss, reason = "a share")]
    let total = intents.total as f64;
    #[allow(clippy::cast_precision_loss, reason = "a share")]
    let running = intents.running as f64;
    if running < conditions.running * total {
        let percent = conditions.running * 100.0;
        let detail =
            format!("{} of {} intents ran, less than the required {percent} %", intents.running, intents.total);
        violations.push(violation("hold.running", detail));
    }
    if measures.decided < conditions.decided {
        let detail =
            format!("{} proposals were decided, fewer than the required {}", measures.decided, conditions.decided);
        violations.push(violation("hold.decided", detail));
    }
    let within = conditions.within.zip(measures.to_running().p95);
    if let Some((within, p95)) = within.filter(|(within, p95)| p95 > within) {
        violations.push(violation(
            "hold.within",
            format!(
                "the 95th percentile of the time until an intent ran is {p95}, but the scenario allows at most {within}"
            ),
        ));
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_checked_and_hold_without_intents() {
        let whats = |running: u64, total: u64, times: &[u32]| {
            let conditions = Conditions { running: 0.8, within: Some(Span::millis(20)), ..Conditions::default() };
            let measures = Measures { to_running: vec![times.to_vec()], ..Measures::default() };
            let violations =
                check(&conditions, Span::secs(9), &Tally { total, running, ..Tally::default() }, &measures);
            violations.into_iter().map(|violation| violation.what).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(whats(0, 0, &[]), "");
        assert_eq!(whats(8, 10, &[20, 20]), "");
        assert_eq!(whats(7, 10, &[20]), "hold.running");
        assert_eq!(whats(10, 10, &[1, 21]), "hold.within");
        assert_eq!(whats(0, 1, &[21]), "hold.running hold.within");
        let conditions = Conditions { decided: 1, ..Conditions::default() };
        assert_eq!(check(&conditions, Span::ZERO, &Tally::default(), &Measures::default())[0].what, "hold.decided");
    }
}
