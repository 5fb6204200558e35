//! Refuses a batch script for Slurm that would do other work here than under `sbatch`.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};

use super::scripts::Script;

const TASK_ID: &str = "SLURM_ARRAY_TASK_ID";
/// The variables of Slurm that decide what a script does, unlike those for its log, with an example of each value.
const VARIABLES: [(&str, &str); 7] = [
    (TASK_ID, "{#}, together with --tasks"),
    ("SLURM_ARRAY_TASK_COUNT", "NUMBER"),
    ("SLURM_ARRAY_TASK_MIN", "NUMBER"),
    ("SLURM_ARRAY_TASK_MAX", "NUMBER"),
    ("SLURM_CPUS_PER_TASK", "NUMBER, the same as for --cpu"),
    ("SLURM_NTASKS", "NUMBER"),
    ("SLURM_SUBMIT_DIR", "."),
];

/// What a job gives its scripts.
pub(super) struct Job<'a> {
    pub(super) command: &'a [String],
    pub(super) variables: &'a BTreeMap<String, String>,
    pub(super) is_sweep: bool,
    /// Whether its tasks get different commands or variables.
    pub(super) varies: bool,
}

impl Job<'_> {
    /// Checks a script, and returns a note if it has `#SBATCH` lines.
    pub(super) fn check(&self, Script { name, text }: &Script) -> anyhow::Result<Option<String>> {
        let options = options(text);
        if options.is_empty() {
            return Ok(None);
        }

        let reads_own_variables = text.contains("TOMBOLO_TASK") || text.contains("TOMBOLO_VALUE");
        let is_adapted = self.is_sweep && (reads_own_variables || self.varies && !text.contains(TASK_ID));
        if let Some(array) = value_of(&options, "--array").or_else(|| value_of(&options, "-a")) {
            ensure!(
                self.sets(TASK_ID) || is_adapted,
                "{name} asks for a job array with '#SBATCH --array={array}', but #SBATCH lines are ignored: {}",
                array_remedy(array)
            );
        }
        let exports = value_of(&options, "--export").unwrap_or_default().split(',');
        for (variable, _) in exports.filter_map(|export| export.split_once('=')) {
            ensure!(
                self.sets(variable),
                "{name} sets {variable} with '#SBATCH --export', but #SBATCH lines are ignored: pass -e {variable}=VALUE"
            );
        }
        for (variable, example) in VARIABLES {
            if needs(text, variable) && !self.sets(variable) {
                bail!("{name} reads ${variable}, which only sbatch sets: pass -e {variable}={example}");
            }
        }
        let mut note =
            format!("the #SBATCH lines of {name} are ignored; only the job's own resources and limits apply");
        if options.iter().any(|word| word.starts_with("--mail-")) {
            note.push_str("; --notify takes the place of --mail-type");
        }
        Ok(Some(note))
    }

    fn sets(&self, variable: &str) -> bool {
        // Only a sweep replaces placeholders in variables.
        let is_given = self.variables.get(variable).is_some_and(|value| self.is_sweep || value != "{#}");
        is_given || self.command.iter().any(|word| word.contains(&format!("{variable}=")))
    }
}

/// Returns the words of the `#SBATCH` lines. Like `sbatch`, it stops at the first command.
fn options(script: &str) -> Vec<&str> {
    let header = script.lines().take_while(|line| line.trim().is_empty() || line.trim_start().starts_with('#'));
    let lines = header.filter_map(|line| line.strip_prefix("#SBATCH"));
    lines.flat_map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#'))).collect()
}

/// Returns the value of an option, as in `--array=1-3`, `--array 1-3` or `-a1-3`. The last one counts.
fn value_of<'a>(options: &[&'a str], option: &str) -> Option<&'a str> {
    let at = options.iter().rposition(|word| word.starts_with(option))?;
    let attached = options[at][option.len()..].trim_start_matches('=');
    let value = if attached.is_empty() { *options.get(at + 1)? } else { attached };
    Some(value.trim_matches(['"', '\'']))
}

/// Returns whether a script reads a variable for which it has no value of its own.
fn needs(script: &str, variable: &str) -> bool {
    let plain = format!("${variable}");
    let braced = format!("${{{variable}}}");
    let mut code = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let is_read = code.any(|line| line.contains(&plain) || line.contains(&braced));
    is_read && !script.contains(&format!("{variable}="))
}

fn array_remedy(array: &str) -> String {
    let indices = array.split('%').next().unwrap_or_default();
    match indices.strip_prefix("1-").and_then(|last| last.parse::<u32>().ok()) {
        Some(count) => format!("pass --tasks {count} -e {TASK_ID}={{#}}"),
        None => format!(
            "--tasks counts from 1, so list the indices instead, as in --each id=0,5,10 -e {TASK_ID}={{id}}, or pipe \
             the output of seq to --each - -e {TASK_ID}={{}}"
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn check(text: &str, given: &[&str], is_sweep: bool) -> anyhow::Result<Option<String>> {
        let variables = given.iter().map(|name| ((*name).to_owned(), "{#}".to_owned())).collect();
        let job = Job { command: &[], variables: &variables, is_sweep, varies: false };
        job.check(&Script { name: "job.sh".to_owned(), text: text.to_owned() })
    }

    #[test]
    fn array_is_refused_until_its_tasks_get_their_index() {
        for option in ["--array=1-3", "--array 1-3%2", "-a 1-3", "-a1-3", "--mem=1G --array='1-3' # samples"] {
            let script = format!("#!/bin/sh\r\n\r\n#SBATCH {option}\r\npython align.py");
            for (given, is_sweep) in [(&[][..], false), (&[], true), (&[TASK_ID], false)] {
                let error = check(&script, given, is_sweep).unwrap_err().to_string();
                assert!(error.contains("pass --tasks 3 -e SLURM_ARRAY_TASK_ID={#}"), "{error}");
            }
            assert!(check(&script, &[TASK_ID], true).unwrap().is_some());
        }
        assert!(check("#SBATCH -a 0-2", &[], false).unwrap_err().to_string().contains("--each"));
        assert!(check("#SBATCH -a 1-2\necho $TOMBOLO_TASK", &[], true).is_ok());
    }

    #[test]
    fn variables_that_decide_the_work_must_be_given() {
        for (script, variable) in [
            ("#SBATCH --export=ALL,SEED=3\ntrain", "SEED"),
            ("#SBATCH --mem=1G\ncd $SLURM_SUBMIT_DIR", "SLURM_SUBMIT_DIR"),
            ("#SBATCH -c 4\nalign -t ${SLURM_CPUS_PER_TASK} a", "SLURM_CPUS_PER_TASK"),
        ] {
            let error = check(script, &[], true).unwrap_err().to_string();
            assert!(error.contains(&format!("-e {variable}=")), "{error}");
            assert!(check(script, &[variable], true).is_ok(), "{script}");
        }
        assert!(check("#SBATCH -c 4\necho $SLURM_JOB_ID ${SLURM_CPUS_PER_TASK:-1}", &[], false).is_ok());
    }

    #[test]
    fn request_for_mail_leads_to_notify() {
        assert!(check("#SBATCH --mail-type=END", &[], false).unwrap().unwrap().contains("--notify"));
    }

    #[test]
    fn lines_that_sbatch_ignores_ask_for_nothing() {
        for script in ["##SBATCH --array=1-3", "# SBATCH -a 1-3", "echo\n#SBATCH --array=1-3"] {
            assert_eq!(check(script, &[], false).unwrap(), None, "{script}");
        }
    }
}
