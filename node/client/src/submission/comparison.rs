//! Refuses to repeat a job if something differs from its record.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::ensure;
use daemon_schema::{InputVersion, JobOrigin};
use layout::program;
use orchestrator::intent::{Intent, Out};
use rear_proto::{
    pod::{Value, Variable},
    tasks::EXPECTED_IMAGE_VARIABLE,
};

use crate::{
    Reporter,
    events::Event,
    jobs::repetition::{RecordedImage, Repetition},
    packing::listing::Listing,
    text::{Cell as _, count},
};

pub(super) struct Comparison {
    pub(super) recorded: Repetition,
    /// The file that has the record.
    pub(super) file: Option<PathBuf>,
    /// The results of the recorded job, and those of the jobs that it waited for.
    pub(super) outs: Vec<Out>,
    pub(super) earlier_outs: Vec<Out>,
    /// Whether the job runs in spite of differences.
    pub(super) force: bool,
}

impl Comparison {
    /// Removes the results of earlier runs from the input.
    pub(super) fn leave_out_results(&self, listing: &mut Listing) {
        let mut certain = [&*self.outs, &self.earlier_outs].concat();
        // With `--out .`, a new part of the program can't be told from a result.
        certain.retain(|out| !self.force || out.path != ".");
        self.recorded.leave_out_results(listing, &certain, self.file.as_deref());
    }

    /// Returns how the job's final image differs from the recorded one. If only its provider can tell, has that compare them.
    pub(super) fn compare_image(&self, job: &mut Intent) -> Option<String> {
        let now = program(job);
        match self.recorded.image() {
            RecordedImage::Unused => None,
            RecordedImage::Unknown => Some("the record doesn't have a single digest for the tasks' image".to_owned()),
            RecordedImage::AtProvider(image) if digest_of(&now).is_none() => {
                if !self.force {
                    add_variables(job, &[(EXPECTED_IMAGE_VARIABLE.to_owned(), image.to_owned())].into());
                }
                None
            }
            RecordedImage::Pinned(image) | RecordedImage::Sent(image) | RecordedImage::AtProvider(image) => {
                (digest_of(&now) != digest_of(image)).then(|| format!("the image is {now}, but was {image}"))
            }
        }
    }

    /// Names each difference, including that of the `image`, and fails unless the user accepts them. Returns whether there is none.
    pub(super) fn check(
        &self,
        name: &str,
        origin: &JobOrigin,
        input: &InputVersion,
        image: Option<String>,
        user: &dyn Reporter,
    ) -> anyhow::Result<bool> {
        let mut differences = self.recorded.differences(origin, input);
        differences.extend(image);
        // The digests of the files say more than the commit, unless packages were made from further files.
        let mut notes = self.recorded.commit_differences(input);
        if origin.packages.values().any(|packages| packages.from_unsent_files) {
            let reason = "and the packages are made from files that the record doesn't list";
            differences.extend(notes.drain(..).map(|note| format!("{note}, {reason}")));
        }
        if differences.is_empty() {
            notes.iter_mut().for_each(|note| *note += "; since the files are the same, the job keeps the recorded one");
        }
        if let Some(file) = &self.file
            && !differences.is_empty()
            && self.recorded.may_be_cut_off(input)
        {
            notes.push(format!("if these files aren't new, the end of {} is cut off", file.display()));
        }
        for difference in differences.iter().chain(&notes) {
            user.report(Event::Job { name, text: &difference.cell() });
        }
        ensure!(
            differences.is_empty() || self.force,
            "found {} from the record, so nothing was run: restore what the job had, in its project's folder, or pass \
             --force to run it anyway",
            count(differences.len(), "difference")
        );
        Ok(differences.is_empty())
    }

    /// Returns sentences on what the record can't show, and on results that get another place than the recorded job's.
    pub(super) fn notes(&self, job: &Intent, now: &JobOrigin) -> Vec<String> {
        let mut notes = Vec::new();
        let origin = &self.recorded.origin;
        if origin.variable_digests.len() < origin.variables.len() {
            notes.push("the values of variables can't be compared, because this record has no digests of them".into());
        }
        for (place, packages) in &origin.packages {
            if packages.conda.is_empty() && now.packages.get(place).is_some_and(|now| !now.conda.is_empty()) {
                let file = packages.file.cell();
                notes.push(format!("of {file}, this record only has the Python packages, so the others may differ"));
            }
        }
        for out in job.worker().iter().flat_map(|worker| &worker.out).filter(|out| !self.outs.contains(out)) {
            notes.push(format!("{} will be written to {}", out.path.cell(), out.shared.cell()));
        }
        notes
    }
}

pub(super) fn add_variables(job: &mut Intent, variables: &BTreeMap<String, String>) {
    for workload in job.all_workloads_mut() {
        let Some(pod) = workload.make_pod() else {
            workload.env.extend(variables.clone());
            continue;
        };
        for container in &mut pod.containers {
            for (name, value) in variables {
                // In a pod, `$(NAME)` would stand for a variable.
                container.env.push(Variable { name: name.clone(), value: Value::Text(value.replace('$', "$$")) });
            }
        }
    }
}

fn digest_of(image: &str) -> Option<&str> {
    image.rsplit_once("sha256:").map(|(_, digest)| digest)
}
