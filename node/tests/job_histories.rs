//! Compares random series of jobs with their scripts in one local folder, with real daemons and a real engine.
//!
//! The jobs fail, are stopped, resume, wait for each other, and are fetched at any time. Files get times far in the past or the future, as
//! from clocks that differ. Set `PROPTEST_RNG_SEED` to try other series.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use tokio::process::Command;
use tombolo::sandbox::Output;

use crate::{
    containers::{IMAGE, SETTINGS},
    jobs::{Lab, finish},
    support::ask_until,
};

const CASES: u64 = 3;
const JOBS: usize = 3;
/// `<j>` names the job, `<n>` the step, and `<a>` and `<b>` files. Running a step twice, or leaving one out, changes the result.
const STEPS: [&str; 7] = [
    "echo <n> >>results/<a>",
    "echo <n> >results/<a>",
    "echo <n> $(cat results/* 2>/dev/null | busybox cksum) >>results/<a>",
    "echo <n> >>notes; cat notes >>results/<a>",
    "echo <n> >>results/<a>; busybox cp results/<a> copy; busybox rm results/<a>; cat copy >>results/<b>",
    "busybox rm -f results/<j>.*; echo <n> >results/<n>",
    "busybox seq 40000 >>results/<a>",
];
const FILES: [&str; 3] = ["log", "model", "scores"];
/// In 2001 and in 2061.
const TIMES: [u32; 2] = [1_000_000_000, 2_900_000_000];

#[derive(Debug, Clone, Copy)]
enum Interruption {
    Error,
    Stop,
}

struct Job {
    name: String,
    /// Whether it gets the earlier results with `--after`, instead of from the user's folder.
    is_chained: bool,
    script: String,
    interruptions: Vec<Interruption>,
}

impl Job {
    /// Draws a script that notes its progress in its working folder. It isn't interrupted if `LOCAL` is set.
    fn draw(name: String, is_chained: bool, random: &mut StdRng) -> Self {
        let mut lines = Vec::new();
        let mut interruptions = Vec::new();
        for number in 0..random.random_range(2..5) {
            let [step, a, b] = [&STEPS[..], &FILES, &FILES].map(|choices| *choices.choose(random).unwrap());
            let step = step
                .replace("<j>", &name)
                .replace("<a>", a)
                .replace("<b>", b)
                .replace("<n>", &format!("{name}.{number}"));
            let time = TIMES.choose(random).unwrap();
            let interruption =
                *[None, None, Some(Interruption::Error), Some(Interruption::Stop)].choose(random).unwrap();
            let end = match interruption {
                None => ":".to_owned(),
                Some(Interruption::Error) => "exit 3".to_owned(),
                Some(Interruption::Stop) => format!("echo stop {}; exec busybox sleep 600", interruptions.len()),
            };
            interruptions.extend(interruption);
            lines.push(format!(
                "[ -e done{number} ] || {{ {step}; busybox touch -d @{time} results/*; : >done{number}; \
                 [ -n \"$LOCAL\" ] || {{ {end}; }}; }}"
            ));
        }
        Self { name, is_chained, script: lines.join("\n"), interruptions }
    }

    async fn run(&self, lab: &Lab, earlier: Option<&Self>, random: &mut StdRng) {
        let name = &self.name;
        let mut line = format!("job run --detach --name {name} --image {IMAGE} --cpu 100m --memory 256Mi --disk 64Mi");
        line += " --in . --out results";
        if random.random() {
            line += " --resume";
        }
        if let Some(earlier) = earlier.filter(|_| self.is_chained) {
            line = format!("{line} --after {}", earlier.name);
        }
        let mut submission = lab.program(&Vec::from_iter(line.split(' ')));
        submission.args(["--", "/bin/sh", "-c", &self.script]);
        let output = finish(submission).await;
        assert_eq!(output.code, Some(0), "{output:?}");

        for (number, interruption) in self.interruptions.iter().enumerate() {
            let code = match interruption {
                Interruption::Error => 3,
                Interruption::Stop => {
                    ask_until(|| async { self.command(lab, "logs").await.stdout.find(&format!("stop {number}")) })
                        .await;
                    self.command(lab, "stop").await;
                    125
                }
            };
            let output = self.command(lab, "wait").await;
            assert_eq!(output.code, Some(code), "{output:?}");
            for _ in 0..random.random_range(0..3) {
                self.command(lab, "fetch").await;
            }
            let output = self.command(lab, "retry --resume --detach").await;
            assert_eq!(output.code, Some(0), "{output:?}");
        }
        let output = self.command(lab, "wait").await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }

    async fn command(&self, lab: &Lab, line: &str) -> Output {
        let words = ["job"].into_iter().chain(line.split(' ')).chain([&*self.name]);
        finish(lab.program(&Vec::from_iter(words))).await
    }

    /// Runs the script without interruptions. Only its results stay for the next job.
    async fn run_locally(&self, folder: &Path) {
        let script = format!("mkdir -p results\n{}\nbusybox rm -f done? notes copy", self.script);
        let mut command = Command::new("/bin/busybox");
        command.args(["sh", "-c", &script]).env("LOCAL", "1").current_dir(folder);
        let output = finish(command).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
}

/// Returns the digest of each file in a folder.
fn digests(folder: &Path) -> BTreeMap<PathBuf, kernel::Digest> {
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    files.map(|path| (path.file_name().unwrap().into(), kernel::Digest::of(&fs::read(path).unwrap()))).collect()
}

async fn compare(lab: &Lab, seed: u64) {
    let random = &mut StdRng::seed_from_u64(seed);
    let local = tempfile::tempdir().unwrap();
    fs::remove_dir_all(&lab.folder).and_then(|()| fs::create_dir(&lab.folder)).unwrap();
    lab.write("readme", "an input\n");
    let jobs = Vec::from_iter(
        (0..JOBS).map(|number| Job::draw(format!("job-{seed}-{number}"), number > 0 && random.random(), random)),
    );
    let scripts = Vec::from_iter(jobs.iter().map(|job| format!("chained: {}\n{}", job.is_chained, job.script)));
    for (number, job) in jobs.iter().enumerate() {
        job.run(lab, jobs[..number].last(), random).await;
        job.run_locally(local.path()).await;
        for _ in 0..random.random_range(1..3) {
            let output = job.command(lab, "fetch").await;
            assert_eq!(output.code, Some(0), "{output:?}");
            let [found, expected] = [&lab.folder, local.path()].map(|folder| digests(&folder.join("results")));
            assert_eq!(found, expected, "seed {seed}, {}: {output:?}\n{}", job.name, scripts.join("\n\n"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_jobs_in_a_series_give_the_files_of_an_undisturbed_local_run() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse::<u64>().unwrap());
    for case in 0..CASES {
        compare(&lab, seed.wrapping_mul(CASES) + case).await;
    }
}
