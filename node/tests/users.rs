//! Users who share a node have their own names, and no access to each other's workloads.

use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    containers::{SETTINGS, container_offer, create_image, docker, import, leftovers},
    support::{self, FAST, Pair, ask_until, fetch, offer, page, rows, running, text},
};

pub(crate) struct User<'a> {
    node: &'a Node,
    token: String,
}

impl<'a> User<'a> {
    pub(crate) async fn new(node: &'a Node, name: &str) -> Self {
        let token = node.expect(&["token", "create", name, "--user", name, "--scope", "operate"]).await.unwrap();
        Self { node, token: token.trim().to_owned() }
    }

    pub(crate) async fn run(&self, args: &[&str]) -> Result<String, String> {
        let done = self.node.program().env("TOMBOLO_TOKEN", &self.token).args(args).output().await.unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stderr)) }
    }

    pub(crate) async fn submit(&self, sandbox: &Sandbox) -> Result<String, String> {
        self.run(&["submit", "--replace", page(sandbox, "app").to_str().unwrap()]).await
    }

    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> (StatusCode, Value) {
        let method: Method = method.to_uppercase().parse().unwrap();
        let request = Client::new().request(method, format!("{}{path}", self.node.api().unwrap()));
        let response = request.bearer_auth(&self.token).json(&body).send().await.unwrap();
        (response.status(), response.json().await.unwrap_or_default())
    }
}

async fn node(sandbox: &Sandbox) -> Node {
    sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap()
}

async fn laptop_of_ana(sandbox: &Sandbox, lab: &Node, settings: &str) -> Node {
    let token = lab.expect(&["domain", "invite", "--user", "ana"]).await.unwrap();
    let mut laptop = sandbox.node("laptop");
    laptop.expect(&["init", "--join", token.trim(), "--no-offer", "--runtime", "wasm"]).await.unwrap();
    laptop.use_loopback().unwrap();
    laptop.configure(settings).unwrap();
    laptop.start().await.unwrap();
    laptop.until("/v1/domain/members", |members| members[0]["user"] == "ana").await.unwrap();
    laptop.wait_for_peer(lab).await.unwrap();
    laptop
}

#[tokio::test(flavor = "multi_thread")]
async fn users_have_their_own_names_and_the_owner_can_name_all() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    let ben = User::new(&node, "ben").await;
    let hers = ana.submit(&sandbox).await.unwrap();
    assert_ne!(ben.submit(&sandbox).await.unwrap(), hers);
    assert_eq!(ana.submit(&sandbox).await.unwrap(), hers);
    assert!(text(&running(&node, &hers).await["addresses"][0], "page").contains(".app.ana.localhost:"));
    assert_eq!(rows(&ben.call("get", "/v1/intents", json!({})).await.1).len(), 1);

    for list in ["volume", "job", "user"] {
        ben.run(&[list, "list"]).await.unwrap();
    }
    assert!(node.expect(&["delete", "app"]).await.unwrap_err().to_string().contains("app@ana or app@ben"));
    let revoked = node.json(&["token", "revoke", "ben"]).await.unwrap();
    assert_eq!(revoked["intents"], json!(["app@ben"]));
    node.expect(&["delete", "app@ben"]).await.unwrap();
    assert_eq!(running(&node, &hers).await["user"], "ana");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_reaches_the_application_of_another_user() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let id = User::new(&node, "ana").await.submit(&sandbox).await.unwrap();
    let ben = User::new(&node, "ben").await;
    let (_, link) = ben.call("post", "/v1/sessions", json!({})).await;
    let (_, session) =
        ben.call("post", "/v1/sessions/exchange", json!({ "code": link["code"], "remember": true })).await;
    let browser = User { node: &node, token: text(&session, "token").to_owned() };

    let mut refused = Vec::from(["/v1/drain", "/v1/release", "/v1/loans/pause"].map(|path| ("post", path.to_owned())));
    let description = node.get("/openapi.json").await.unwrap();
    for (path, calls) in description["paths"].as_object().unwrap() {
        for (prefix, name) in [
            ("/v1/intents/{id}", &*id),
            ("/v1/intents/{id}", &id[..8]),
            ("/v1/intents/{id}", "app%40ana"),
            ("/v1/backups/{name}", "app@ana"),
        ] {
            let methods = calls.as_object().unwrap().keys().filter(|_| path.starts_with(prefix));
            refused.extend(methods.map(|method| (&**method, path.replace("{id}", name).replace("{name}", name))));
        }
    }
    assert!(refused.len() > 80);
    for (method, path) in refused {
        for user in [&ben, &browser] {
            assert_eq!(user.call(method, &path, json!({})).await.0, StatusCode::FORBIDDEN, "{method} {path}");
        }
    }

    let plain =
        json!({ "name": "x", "workloads": [], "where": { "domains": [], "notDomains": [], "tags": [] }, "term": "1h" });
    for (field, value) in [("within", json!(id)), ("run", json!({ "of": id, "schedule": "a", "at": 0 }))] {
        let mut intent = plain.clone();
        intent[field] = value;
        let (status, problem) = ben.call("post", "/v1/intents", json!({ "intent": intent })).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_refuses_what_cannot_fit() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    node.expect(&["user", "limit", "ana", "--cpu", "100m", "--memory", "1Gi"]).await.unwrap();
    assert!(ana.submit(&sandbox).await.unwrap_err().contains("ana's limit"));
    assert!(ana.run(&["user", "limit", "ana", "--cpu", "1"]).await.is_err());
    let changed = node.json(&["user", "limit", "ana", "--cpu", "1"]).await.unwrap();
    assert_eq!(changed["limit"], json!({ "cpu": "1", "memory": "1Gi" }));
    running(&node, &ana.submit(&sandbox).await.unwrap()).await;
    assert!(ana.run(&["scale", "app", "web=5"]).await.unwrap_err().contains("ana's limit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invited_member_has_its_users_name_and_limit() {
    let sandbox = support::sandbox();
    let mut lab = node(&sandbox).await;
    assert!(lab.expect(&["domain", "invite", "--user", "ana", "--role", "supernode"]).await.is_err());
    lab.expect(&["user", "limit", "ana", "--cpu", "1"]).await.unwrap();
    let mut laptop = laptop_of_ana(&sandbox, &lab, "").await;
    let id = support::submit(&laptop, &page(&sandbox, "app")).await;
    assert_eq!(running(&laptop, &id).await["user"], "ana");
    assert_eq!(lab.json(&["domain", "members"]).await.unwrap()[1]["user"], "ana");
    assert_eq!(lab.json(&["ps"]).await.unwrap()[0]["user"], "ana");

    lab.stop().await.unwrap();
    laptop.stop().await.unwrap();
    laptop.start().await.unwrap();
    let large = support::pages(&sandbox, "large", 5);
    assert!(laptop.expect(&["submit", large.to_str().unwrap()]).await.unwrap_err().to_string().contains("ana's limit"));
    let refused = laptop.expect(&["token", "create", "ben", "--user", "ben", "--scope", "operate"]).await;
    assert!(refused.unwrap_err().to_string().contains("belong to ana"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_members_limit_covers_all_workloads_on_its_own_machine() {
    let sandbox = support::sandbox();
    let lab = sandbox.create_domain("lab", "test", "").await.unwrap();
    lab.expect(&["user", "limit", "ana", "--cpu", "500m"]).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, &offer("4", "4Gi", 8)).await;
    let first = support::submit(&laptop, &page(&sandbox, "first")).await;
    running(&laptop, &first).await;
    let second = support::submit(&laptop, &page(&sandbox, "second")).await;
    let settled =
        laptop.follow(&second, |intent| intent["phase"] == "Running" || intent["problem"].is_string()).await.unwrap();
    assert!(settled["problem"].to_string().contains("ana's limit"), "{settled:#}");
    assert_eq!(laptop.json(&["user", "list"]).await.unwrap()[0]["intents"], 2);
    laptop.expect(&["delete", &first]).await.unwrap();
    running(&laptop, &second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn laptop_runs_its_local_images_only_for_its_user_unless_it_shares_them() {
    if !create_image() {
        return;
    }
    // Nothing listens at this registry, so only the machine's copies can run.
    let [private, shared] = ["127.0.0.1:1/private:1", "127.0.0.1:1/shared:1"];
    import(private, "thesis");
    import(shared, "tools");
    let sandbox = support::sandbox();
    let lab = sandbox.create_domain_as("lab", "test", "supernode", "").await.unwrap();
    let offer = container_offer("2", 4).replace("architecture", "storage = \"1Gi\", architecture");
    let settings = format!("{SETTINGS}[runtime]\nshared-images = [\"{shared}\"]\n{offer}");
    let laptop = laptop_of_ana(&sandbox, &lab, &settings).await;
    let ana = User::new(&lab, "ana").await;
    let cem = User::new(&lab, "cem").await;
    let options = "job run --rm --no-local-images --memory 128Mi --disk 64Mi --image";
    let read = |image| options.split(' ').chain([image, "cat", "/www/index.html"]).collect::<Vec<_>>();

    assert_eq!(ana.run(&read(private)).await.unwrap(), "thesis");
    assert_eq!(cem.run(&read(shared)).await.unwrap(), "tools");
    let refusal = cem.run(&read(private)).await.unwrap_err();
    assert!(refusal.contains(private), "{refusal}");
    ask_until(|| async { leftovers(laptop.id()).is_empty().then_some(()) }).await;
    docker(&["rmi", private, shared]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_learns_that_a_second_invitation_changes_nothing() {
    let sandbox = support::sandbox();
    let lab = node(&sandbox).await;
    let laptop = laptop_of_ana(&sandbox, &lab, "").await;
    let token = lab.expect(&["domain", "invite", "--user", "ben"]).await.unwrap();
    let done = laptop.program().args(["join", token.trim()]).output().await.unwrap();
    let notes = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{notes}");
    assert!(notes.contains("wasn't used"), "{notes}");
    assert!(notes.contains("belong to ana"), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_does_not_tell_a_user_of_a_shared_node_to_create_one() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    let mut doctor = tokio::process::Command::new(env!("CARGO_BIN_EXE_tombolo"));
    doctor.env_clear().env("HOME", sandbox.path()).env("TOMBOLO_API", node.api().unwrap());
    let done = doctor.env("TOMBOLO_TOKEN", &ana.token).args(["doctor", "--all"]).output().await.unwrap();
    let report = String::from_utf8_lossy(&done.stdout);
    assert!(report.contains("data-directory"), "{report}");
    assert!(!report.contains("tombolo init"), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_smaller_size_that_exceeds_a_lowered_limit_is_refused_before_anything_stops() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    let id = ana.submit(&sandbox).await.unwrap();
    running(&node, &id).await;
    node.expect(&["user", "limit", "ana", "--cpu", "200m"]).await.unwrap();
    let resize = async |cpu| {
        let file = page(&sandbox, "app");
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("500m", cpu)).unwrap();
        ana.run(&["submit", "--replace", file.to_str().unwrap()]).await
    };
    assert!(resize("400m").await.unwrap_err().contains("ana's limit"));
    for cpu in ["500m", "200m"] {
        assert_eq!(resize(cpu).await.unwrap(), id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn users_can_read_evictions_and_the_library_but_not_change_them() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    let file = page(&sandbox, "data").display().to_string();
    node.expect(&["library", "publish", "data:1", &file]).await.unwrap();
    ana.run(&["evict", "--list"]).await.unwrap();
    let changes: [&[&str]; 5] = [
        &["evict", "shop"],
        &["evict", "--undo", "shop"],
        &["library", "publish", "data:1", &file],
        &["library", "publish", "other:1", &file],
        &["library", "remove", "data:1"],
    ];
    for change in changes {
        assert!(ana.run(change).await.unwrap_err().contains("only for ana's workloads"), "{change:?}");
    }
    assert_eq!(ana.call("get", "/v1/library", json!({})).await.1[0]["item"], "data");
}

#[tokio::test(flavor = "multi_thread")]
async fn users_have_their_own_schedules() {
    let sandbox = support::sandbox();
    let node = node(&sandbox).await;
    let ana = User::new(&node, "ana").await;
    let ben = User::new(&node, "ben").await;
    let file = sandbox.path().join("report.yaml");
    let pod =
        json!({ "restartPolicy": "Never", "containers": [{ "name": "report", "image": "example.org/report:1" }] });
    let spec = json!({ "schedule": "* * * * *", "jobTemplate": { "spec": { "template": { "spec": pod } } } });
    let schedule =
        json!({ "apiVersion": "batch/v1", "kind": "CronJob", "metadata": { "name": "report" }, "spec": spec });
    std::fs::write(&file, schedule.to_string()).unwrap();
    let hers = ana.run(&["submit", file.to_str().unwrap()]).await.unwrap();
    assert_ne!(ben.run(&["submit", file.to_str().unwrap()]).await.unwrap(), hers);
    assert!(ben.run(&["stop", "report@ana"]).await.unwrap_err().contains("belongs to ana"));
    ben.run(&["delete", "report", "--wait"]).await.unwrap();
    assert_eq!(node.get(&format!("/v1/intents/{hers}")).await.unwrap()["phase"], "Running");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_that_the_owner_restores_belongs_to_its_user_again() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let pair = Pair::new(&offer, &FAST.replace("[vfabric]\n", SETTINGS)).await;
    let node = &pair.borrower;
    let ana = User::new(node, "ana").await;
    let ben = User::new(node, "ben").await;
    let file = pair.sandbox.path().join("notes.yaml").display().to_string();
    std::fs::write(&file, include_str!("data/notes.yaml")).unwrap();
    // The container runs before its program listens.
    let notes = async |id: &str| ask_until(|| async { fetch(&running(node, id).await).await.ok() }).await;
    let written = notes(&ana.run(&["submit", &file]).await.unwrap()).await;
    ana.run(&["volume", "backup", "notes"]).await.unwrap();
    ana.run(&["delete", "notes", "--delete-data", "--wait"]).await.unwrap();

    let restore = ["submit", "--from-backup", "1", "--user", "ana", &file];
    assert!(ben.run(&restore).await.unwrap_err().contains("belongs to ana"));
    let without_user = node.expect(&["submit", "--from-backup", "1", &file]).await;
    assert!(without_user.unwrap_err().to_string().contains("add `--user ana`"));
    let id = node.expect(&restore).await.unwrap();
    assert_eq!(notes(id.trim()).await, written);
    assert_eq!(running(node, id.trim()).await["user"], "ana");
    ana.run(&["delete", "notes", "--delete-data", "--wait"]).await.unwrap();
    pair.provider.until("/v1/status", |_| leftovers(pair.provider.id()).is_empty()).await.unwrap();
}
