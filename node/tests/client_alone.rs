//! A job that is submitted and followed through the crate `client`, without the command line.

use std::{env, fs, io, process::Stdio, sync::Arc};

use client::{
    Client, Endpoint, PatientClient, Submission,
    events::Silent,
    jobs::{
        Selection,
        follow::{Follow, Follower, View},
        input::Sources,
    },
    routes,
    submission::{Job, PackageChoice, Request, SubmitOptions},
};
use daemon::api::schema::{Intent, TaskResult};
use durable::inventory::API_TOKEN;
use kernel::Quantity;
use tokio::process::Command;

use crate::{
    containers::{IMAGE, SETTINGS},
    jobs::Lab,
    support,
};

/// The variables that give the test's second process the daemon's address and token.
const ADDRESS: &str = "TOMBOLO_TEST_ADDRESS";
const TOKEN: &str = "TOMBOLO_TEST_TOKEN";

/// Writes a wheel whose program is a shell script, since the test's image has no Python.
const WRITE_WHEEL: &str = r##"
import zipfile
with zipfile.ZipFile("greeter-1.0-py3-none-any.whl", "w") as wheel:
    script = zipfile.ZipInfo("greeter-1.0.data/scripts/greet")
    script.external_attr = 0o100755 << 16
    wheel.writestr(script, '#!/bin/sh\necho "hello, $1"\n')
    wheel.writestr("greeter-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: greeter\nVersion: 1.0\n")
    wheel.writestr("greeter-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
    wheel.writestr("greeter-1.0.dist-info/RECORD", "".join(f"{name},,\n" for name in wheel.namelist()))
"##;

/// Collects a job's standard output and standard error.
#[derive(Default)]
struct Output([Vec<u8>; 2]);

impl View for Output {
    fn note(&mut self, _: &Intent, text: &str) {
        eprintln!("{text}");
    }

    fn show_prices(&mut self, _: &Intent) {}

    fn show_state(&mut self, _: &Intent) {}

    fn takes_results(&self) -> bool {
        false
    }

    fn show_result(&mut self, _: &TaskResult) -> anyhow::Result<()> {
        Ok(())
    }

    fn write(&mut self, stream: usize, bytes: &[u8]) -> io::Result<()> {
        self.0[stream].extend(bytes);
        Ok(())
    }

    fn is_kept(&self) -> bool {
        true
    }

    fn rewind(&mut self, _: bool) -> io::Result<Option<[bool; 2]>> {
        Ok(None)
    }
}

/// A client uses the current folder and the cache folder of its process, which other tests share. So this test runs itself again in
/// a second process, which plays the user's program.
#[tokio::test(flavor = "multi_thread")]
async fn job_gets_its_packages_and_input_and_delivers_its_results() {
    if let (Ok(address), Ok(token)) = (env::var(ADDRESS), env::var(TOKEN)) {
        return Box::pin(run_job(Endpoint { base: address.parse().unwrap(), token, denial: None })).await.unwrap();
    }
    if Command::new("uv").arg("--version").output().await.is_err() {
        return support::skip("needs uv");
    }
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let wheel = Command::new("python3").args(["-c", WRITE_WHEEL]).current_dir(&lab.folder).status().await.unwrap();
    assert!(wheel.success());
    lab.write("requirements.txt", "./greeter-1.0-py3-none-any.whl\n");
    lab.write("name.txt", "world\n");

    let node = &lab.pair.borrower;
    let user = Command::new(env::current_exe().unwrap())
        .args(["--exact", "client_alone::job_gets_its_packages_and_input_and_delivers_its_results"])
        .current_dir(&lab.folder)
        .env(ADDRESS, node.api().unwrap())
        .env(TOKEN, fs::read_to_string(node.dir().join(API_TOKEN)).unwrap().trim())
        .env("XDG_CACHE_HOME", lab.pair.sandbox.path().join("cache"))
        .env("UV_OFFLINE", "1")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();

    assert!(user.status.success(), "{}", String::from_utf8_lossy(&user.stdout));
    assert_eq!(lab.read("results/greeting"), "hello, world\n");
}

async fn run_job(endpoint: Endpoint) -> anyhow::Result<()> {
    let client = Client::new(endpoint, Silent)?;
    let script = "greet $(cat name.txt) >results/greeting && echo greeted";
    let job = Job {
        image: Some(IMAGE.to_owned()),
        packages: PackageChoice::File("requirements.txt".into()),
        sources: Sources { paths: vec!["name.txt".into()], ..Sources::default() },
        out: vec!["results/".parse().unwrap()],
        memory: Some(Quantity::bytes(256 << 20)),
        ..Job::new(["/bin/sh", "-c", script].map(str::to_owned).into())
    };
    let submission = Submission { request: Request::Job(Box::new(job)), options: SubmitOptions::default() };
    let plan = submission.plan(Some(&client), &Silent).await?;
    let id = plan.execute(&client).await?.id;

    let job = client.read(routes::intent(id)).await?;
    let follow = Follow { prints: true, writes: true, waits: true, ..Follow::of(Selection::all(id.to_string())) };
    let mut follower =
        Follower::new(follow, PatientClient::new(client.clone()), job, Output::default(), Arc::default())?;
    follower.follow().await?;
    follower.ensure_complete()?;

    assert_eq!(follower.view.0.each_ref().map(|bytes| String::from_utf8_lossy(bytes)), ["greeted\n", ""]);
    assert_eq!(follower.tasks().succeeded, 1);
    let record = client.read(routes::record(id)).await?;
    let packages = serde_json::to_string(&record.status.origin.map(|origin| origin.packages))?;
    assert!(packages.contains("greeter"), "{packages}");
    Ok(())
}
