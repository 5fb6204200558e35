//! Changes to the mounts and services of a compose application, with a real engine. Without one, these tests only say so.

use std::fs;

use crate::{
    containers::{self, IMAGE, SETTINGS, container_offer, leftovers},
    engine_disk::until_it_says,
    support::{Pair, ask_until, submit},
};

struct App(Pair);

impl App {
    async fn new() -> Option<Self> {
        containers::create_image().then_some(())?;
        let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
        let app = Self(Pair::new(&offer, SETTINGS).await);
        fs::create_dir(app.0.sandbox.path().join("conf")).unwrap();
        Some(app)
    }

    fn write(&self, files: &[&str], text: &str) {
        files.iter().for_each(|file| fs::write(self.0.sandbox.path().join(file), text).unwrap());
    }

    /// Submits services, given by their names and mounts.
    async fn submit(&self, services: &[(&str, &str)]) -> String {
        let keys = format!(
            "image: '{IMAGE}', command: [sh], stdin_open: true, restart: always, stop_grace_period: 1s, mem_limit: 64m"
        );
        let services: Vec<_> =
            services.iter().map(|(name, mounts)| format!("{name}: {{ {keys}, volumes: [{mounts}] }}")).collect();
        let text = format!("name: app\nx-tombolo: {{ size: 64Mi }}\nservices: {{ {} }}", services.join(", "));
        self.write(&["compose.yaml"], &text);
        submit(&self.0.borrower, &self.0.sandbox.path().join("compose.yaml")).await
    }

    async fn until_prints(&self, service: &str, script: &str, expected: &str) {
        let args = ["exec", "app", "--workload", service, "-n", "--", "sh", "-c", script];
        ask_until(|| async { self.0.borrower.expect(&args).await.ok().filter(|output| output.trim() == expected) })
            .await;
    }

    async fn delete(self) {
        self.0.borrower.expect(&["delete", "app", "--delete-data", "--wait"]).await.unwrap();
        ask_until(|| async { leftovers(self.0.provider.id()).is_empty().then_some(()) }).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_arrive_and_changes_of_containers_outlast_any_change_of_the_mounts() {
    let Some(app) = App::new().await else { return };
    let first = [("db", "'./conf:/conf', './a.ini:/a.ini'")];
    app.write(&["conf/a", "conf/b", "a.ini"], "1");
    app.submit(&first).await;
    app.until_prints("db", "echo -n x >/conf/b && echo -n y >/a.ini", "").await;
    app.write(&["conf/a", "conf/b"], "2");
    let id = app.submit(&first).await;
    app.until_prints("db", "cat /conf/* /a.ini", "2xy").await;
    until_it_says(&app.0.borrower, &id, "/conf/b").await;
    app.submit(&[("db", "")]).await;
    app.until_prints("db", "[ ! -e /conf ]", "").await;
    app.submit(&[("db", "'./conf:/moved:ro', './a.ini:/b.ini'")]).await;
    app.until_prints("db", "cat /moved/* /b.ini", "2xy").await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn written_files_come_home_and_later_edits_build_on_them() {
    let Some(app) = App::new().await else { return };
    let services = [("db", "'./out:/out', './a.ini:/a.ini'")];
    let files = ["out/report", "a.ini"];
    let read = || files.map(|file| fs::read_to_string(app.0.sandbox.path().join(file)).unwrap());
    app.write(&["a.ini"], "0");
    app.submit(&services).await;
    app.until_prints("db", "echo -n 1 >/out/report && echo -n 1 >/a.ini", "").await;
    app.0.borrower.expect(&["stop", "app"]).await.unwrap();
    assert_eq!(read(), ["1", "1"]);

    app.write(&files, "2");
    app.submit(&services).await;
    app.0.borrower.expect(&["start", "app"]).await.unwrap();
    app.until_prints("db", "cat /out/report /a.ini", "22").await;
    app.until_prints("db", "echo -n 3 >/out/report && echo -n 3 >/a.ini", "").await;
    app.0.borrower.expect(&["delete", "app", "--wait"]).await.unwrap();
    assert_eq!(read(), ["3", "3"]);
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_subfolders_arrive() {
    let Some(app) = App::new().await else { return };
    fs::create_dir_all(app.0.sandbox.path().join("conf/logs/old")).unwrap();
    app.submit(&[("db", "'./conf:/conf'")]).await;
    app.until_prints("db", "[ -d /conf/logs/old ]", "").await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_keep_their_files_when_they_or_others_join_or_leave() {
    let Some(app) = App::new().await else { return };
    let [a, b] = ["a", "b"].map(|name| (name, "'./conf:/conf'"));
    app.submit(&[a]).await;
    app.until_prints("a", "echo a >/own", "").await;
    app.submit(&[b, a]).await;
    app.until_prints("b", "echo b >/own; echo >/dev/shm/running", "").await;
    app.submit(&[b]).await;
    app.until_prints("b", "[ ! -e /dev/shm/running ] && cat /own", "b").await;
    app.submit(&[a, b]).await;
    app.until_prints("a", "cat /own", "a").await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_file_becomes_a_volume_only_when_it_is_changed() {
    let Some(app) = App::new().await else { return };
    let has_volume = || async { app.0.borrower.expect(&["volume", "list"]).await.unwrap().contains("a-ini") };
    for text in ["1", "2"] {
        app.write(&["a.ini"], text);
        app.submit(&[("db", "'./a.ini:/a.ini'")]).await;
        app.until_prints("db", "cat /a.ini", text).await;
    }
    assert!(!has_volume().await);
    app.until_prints("db", "echo 3 >/a.ini", "").await;
    ask_until(|| async { has_volume().await.then_some(()) }).await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn process_that_is_killed_for_lack_of_memory_is_reported() {
    let Some(app) = App::new().await else { return };
    let id = app.submit(&[("db", "")]).await;
    app.until_prints("db", "busybox dd if=/dev/zero of=/dev/null bs=200M count=1; echo $?", "137").await;
    until_it_says(&app.0.borrower, &id, "mem_limit").await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn container_sees_only_the_users_files_and_can_delete_them_all() {
    let Some(app) = App::new().await else { return };
    app.write(&["conf/a"], "1");
    app.submit(&[("db", "'./conf:/conf'")]).await;
    app.until_prints("db", "busybox ls -A /conf", "a").await;
    app.until_prints("db", "busybox rm -f /conf/* /conf/.[!.]*", "").await;
    app.0.borrower.expect(&["stop", "app"]).await.unwrap();
    assert!(!app.0.sandbox.path().join("conf/a").exists());
    app.0.borrower.expect(&["start", "app"]).await.unwrap();
    app.until_prints("db", "busybox ls -A /conf", "").await;
    app.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn file_that_stays_at_home_is_replaced_without_a_conflict() {
    let Some(app) = App::new().await else { return };
    let read = |file: &str| fs::read_to_string(app.0.sandbox.path().join(file)).ok();
    app.write(&["conf/.coverage"], "0");
    for round in ["1", "2", "3"] {
        app.write(&["conf/a"], round);
        app.submit(&[("db", "'./conf:/conf'")]).await;
        app.until_prints("db", "cat /conf/a", round).await;
        app.until_prints("db", "cat /conf/a >/conf/.coverage", "").await;
        app.0.borrower.expect(&["volume", "fetch", "app"]).await.unwrap();
        assert_eq!(read("conf/.coverage").as_deref(), Some(round));
    }
    assert_eq!(read("conf/.earlier/1/.coverage").as_deref(), Some("0"));
    assert_eq!(read("conf/.earlier/2/.coverage"), None);
    app.delete().await;
}
