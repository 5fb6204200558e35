//! The files that the commands send, and their refusals.

use std::{fs, os::unix::fs::symlink, path::PathBuf};

use tombolo::sandbox::{Output, Sandbox};

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
    support::{self, refused},
};

/// A folder in which commands run without a daemon.
struct Project {
    sandbox: Sandbox,
    folder: PathBuf,
}

impl Project {
    fn new(files: &[&str]) -> Self {
        let sandbox = support::sandbox();
        let project = Self { folder: sandbox.path().join("project"), sandbox };
        for name in files {
            project.write(name, "text");
        }
        project
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    async fn run(&self, words: &str) -> Output {
        let mut command = self.sandbox.node("node").program();
        command.current_dir(&self.folder).args(words.split(' '));
        finish(command).await
    }
}

#[tokio::test]
async fn every_command_refuses_an_undecided_file_until_the_printed_line_is_added() {
    let project = Project::new(&["app/.env", "app/.git/config", "app/main", "app/patients.csv"]);
    project.write("app/.env", "KEY=secret");
    project.write("app/compose.yaml", "services: { web: { image: nginx, volumes: ['.:/app:ro'] } }");
    project.write(".tomboloignore", "/app/patients.csv\ncompose.yaml");
    for (command, sent) in [
        ("job run --dry-run --in app -- true", "2 files"),
        ("job run --dry-run --mount /app=app -- true", "2 files"),
        ("shell --dry-run --in app", "2 files"),
        ("submit --dry-run app", "sends main"),
        ("submit --dry-run --image nginx -v ./app:/app:ro", "sends app/main"),
        ("job unsent app", "app/.git"),
    ] {
        project.write("app/.tomboloignore", "");
        let output = project.run(command).await;
        assert!(output.code != Some(0) && output.stderr.contains("\n/.env\n"), "{command}: {output:?}");
        project.write("app/.tomboloignore", "!/.env\n");
        let output = project.run(command).await;
        let text = format!("{}{}", output.stdout, output.stderr);
        assert!(output.code == Some(0) && text.contains(sent), "{command}: {output:?}");
        assert!(!text.lines().any(|line| line.contains("sends") && line.contains("patients")), "{output:?}");
        assert!(!text.contains(".git/config"), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_uploads_the_secrets_of_a_real_node() {
    let project = Project::new(&["app/main"]);
    let app = project.folder.join("app");
    let node = project.sandbox.create_domain("mira", "test", "").await.unwrap();
    node.expect(&["backup", app.join("saved").to_str().unwrap()]).await.unwrap();
    fs::write(app.join("a"), fs::read(node.dir().join("node.key")).unwrap()).unwrap();
    fs::write(app.join("b"), node.expect(&["token", "create", "ana"]).await.unwrap()).unwrap();
    project.write("app/.tomboloignore", "!*\n.tomboloignore");
    for command in ["job run --dry-run --in app -- true", "job run --dry-run --mount /app=app -- true"] {
        let output = project.run(command).await;
        assert!(output.stderr.contains("1 file, 4 B; left out: .tomboloignore, a, b, saved"), "{output:?}");
    }
    for command in [
        "job run --dry-run --in app/a -- true",
        "job run --dry-run --mount /app=app/saved -- true",
        "submit --dry-run --image nginx -v ./app/b:/b:ro",
        "job unsent --named app/saved",
    ] {
        let output = project.run(command).await;
        assert!(output.code != Some(0) && output.stderr.contains("never uploads"), "{command}: {output:?}");
    }
}

#[tokio::test]
async fn only_a_sweep_leaves_out_the_tasks_in_its_own_folder() {
    let project = Project::new(&["results/1/score", "results/2024/notes", "results/scores.csv"]);
    project.write("results/tasks.tsv", "task\tvalue\texit\n1\t\t0\n");
    for (rules, options, sent) in [
        ("", "--out results", "4 files"),
        ("", "--tasks 2 --out plots", "4 files"),
        ("", "--tasks 2 --out results", "2 files"),
        ("!results", "--tasks 2 --out results", "4 files"),
    ] {
        project.write(".tomboloignore", rules);
        let output = project.run(&format!("job run --dry-run --in . {options} -- true")).await;
        assert!(output.stderr.contains(sent), "{options}: {output:?}");
    }
    refused(&project.run("job run --dry-run --tasks 2 -- train {seed}").await, 125, &["{seed}", "it has {#}"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn job_sees_earlier_results_and_links_that_dangle_at_home() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    fs::create_dir(lab.folder.join("results")).unwrap();
    lab.write("results/scores", "monday\n");
    symlink("/no/such/file", lab.folder.join("absolute")).unwrap();
    symlink("../missing", lab.folder.join("relative")).unwrap();
    let script = "echo tuesday >>results/scores; [ -L absolute -a -L relative -a -L /m/absolute -a -L /m/relative ]";
    let output = finish(lab.run("--in . --mount /m=. --out results", script)).await;
    assert_eq!((output.code, &*lab.read("results/scores")), (Some(0), "monday\ntuesday\n"), "{output:?}");
}
