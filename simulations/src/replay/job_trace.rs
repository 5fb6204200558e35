//! Reads job traces: CSV files with a header, and one line for each job.

use std::str::FromStr;

use kernel::Span;
use orchestrator::intent::table::Table;

use crate::plan::PlanError;

/// The accepted names of each column. Other columns are ignored.
const COLUMNS: [&[&str]; 4] = [&["submitted"], &["group", "lab"], &["gpus", "cpus"], &["seconds"]];
const HEADER_REMEDY: &str = "start the file with a line like submitted,group,gpus,seconds";
/// The largest time in a file, in seconds: enough for Unix timestamps.
const MAX_SECONDS: f64 = 1e10;

/// The jobs of a trace, in the order of their submission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobTrace(pub(super) Vec<TracedJob>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TracedJob {
    pub(super) line: usize,
    /// The time since the first submission.
    pub(super) submitted: Span,
    pub(super) group: String,
    pub(super) size: u16,
    pub(super) duration: Span,
}

impl FromStr for JobTrace {
    type Err = PlanError;

    fn from_str(text: &str) -> Result<Self, PlanError> {
        let unreadable = || PlanError(format!("cannot read the header: {HEADER_REMEDY}"));
        let mut table = Table::open(text, ',').ok_or_else(unreadable)?;
        let mut columns = [0; COLUMNS.len()];
        for (column, names) in columns.iter_mut().zip(COLUMNS) {
            let found =
                names.iter().find_map(|name| table.header.iter().position(|column| column.eq_ignore_ascii_case(name)));
            *column = found.ok_or_else(|| {
                let names = names.join("' or '");
                PlanError(format!("no column '{names}': {HEADER_REMEDY}"))
            })?;
        }
        let mut jobs = Vec::new();
        while let Some((line, row)) = table.next_row().map_err(PlanError)? {
            let job = job(line, columns.map(|at| row[at].trim()));
            jobs.push(job.map_err(|why| PlanError(format!("line {line}: {why}")))?);
        }
        jobs.sort_by_key(|job| job.submitted);
        let first = jobs
            .first()
            .ok_or_else(|| PlanError("the file has no jobs: add one line for each job below the header".to_owned()))?
            .submitted;
        jobs.iter_mut().for_each(|job| job.submitted = job.submitted.minus(first));
        Ok(Self(jobs))
    }
}

fn job(line: usize, [submitted, group, size, duration]: [&str; 4]) -> Result<TracedJob, String> {
    let size = size.parse().ok().filter(|size| *size > 0);
    Ok(TracedJob {
        line,
        submitted: seconds(submitted).ok_or("'submitted' must be a number of seconds, such as 90")?,
        group: group.to_owned(),
        size: size.ok_or("the number of GPUs or CPUs must be a whole number from 1 to 65535")?,
        duration: seconds(duration).ok_or("'seconds' must be a number of seconds, such as 90")?,
    })
}

fn seconds(text: &str) -> Option<Span> {
    let seconds = text.parse().ok().filter(|seconds| (0.0..=MAX_SECONDS).contains(seconds))?;
    Some(Span::millis((seconds * 1000.0) as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_and_jobs_may_come_in_any_order() {
        let text = "name,Seconds,lab,cpus,submitted\r\n\"x, y\",1.5,\"b\",2,1700000060\r\n\r\nz,7,a,1,1700000000\r\n";
        let JobTrace(jobs) = text.parse().unwrap();
        let jobs: Vec<_> =
            jobs.iter().map(|job| (job.line, job.submitted.0, &*job.group, job.size, job.duration.0)).collect();
        assert_eq!(jobs, [(4, 0, "a", 1, 7000), (2, 60_000, "b", 2, 1500)]);
    }

    #[test]
    fn files_from_spreadsheets_have_the_same_jobs() {
        let clean: JobTrace = "submitted,group,gpus,seconds\n0,a,1,7".parse().unwrap();
        for text in [
            "submitted;group;gpus;seconds\r\n0;a;1;7\r\n;;;\r\n",
            "submitted\tgroup\tgpus\tseconds\n0\ta\t1\t7",
            "submitted,group,gpus,seconds,command\n0,a,1,7,\"make\nmake test\"",
        ] {
            assert_eq!(text.parse().as_ref(), Ok(&clean), "{text}");
        }
    }

    #[test]
    fn errors_name_the_line_or_the_missing_column() {
        let error = |text: &str| text.parse::<JobTrace>().unwrap_err().0;
        assert!(error("").starts_with("cannot read the header"));
        assert!(error("submitted,group,seconds").starts_with("no column 'gpus' or 'cpus'"));
        assert_eq!(
            error("submitted,group,gpus,seconds"),
            "the file has no jobs: add one line for each job below the header"
        );
        for line in ["0,a,1", "0,a,1,1,200", "-1,a,1,1", "0,a,0,1", "0,a,0.5,1", "0,a,1,NaN", "1e99,a,1,1", "0,\"a,1,1"]
        {
            assert!(error(&format!("submitted,group,gpus,seconds\n{line}")).starts_with("line 2"), "{line}");
        }
    }
}
