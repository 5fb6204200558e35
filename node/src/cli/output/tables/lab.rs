//! The lines of `tombolo status` about a member's lab.

use daemon::api::schema::LabSummary;

use crate::cells::{Cell as _, count, listed};

pub(super) fn summary(lab: &LabSummary) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(problem) = &lab.problem {
        lines.push(format!("your lab's figures are missing or out of date: {}", problem.cell()));
    }
    if let (Some(running), Some(waiting)) = (lab.running, lab.waiting) {
        lines.push(format!(
            "your lab's node, {}, has {} running and {waiting} waiting: see `tombolo queue`",
            lab.node.cell(),
            count(running, "workload")
        ));
    }
    if lab.unfinished_jobs > 0 {
        let jobs = count(lab.unfinished_jobs, "unfinished job");
        lines.push(format!("you have {jobs} at your lab's node: see `tombolo job list`"));
    }
    for (state, names) in [("failed", &lab.failed_jobs), ("blocked", &lab.blocked_jobs)] {
        if !names.is_empty() {
            let jobs = count(names.len(), &format!("{state} job"));
            lines.push(format!("you have {jobs} there ({}): see `tombolo job list --state {state}`", listed(names)));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absent_lab_has_no_figures_but_its_last_known_jobs() {
        let lab = LabSummary {
            problem: Some("cannot reach vm".to_owned()),
            failed_jobs: vec!["night".to_owned(), "fit".to_owned()],
            ..LabSummary::default()
        };
        let expected = [
            "your lab's figures are missing or out of date: cannot reach vm",
            "you have 2 failed jobs there (night, fit): see `tombolo job list --state failed`",
        ];
        assert_eq!(summary(&lab), expected);
    }
}
