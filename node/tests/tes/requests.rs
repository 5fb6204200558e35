//! The requests that need no container: logins, errors, listings, and tasks that are refused.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::PathBuf,
};

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use super::{Server, state_of, system_log, task, tes};
use crate::{jobs::finish, support};

/// A server whose node has no providers.
struct Alone {
    server: Server,
    node: Node,
    folder: PathBuf,
    _sandbox: Sandbox,
}

impl Alone {
    async fn new() -> Self {
        let sandbox = support::sandbox();
        let node = sandbox.create_domain("node", "test", "").await.unwrap();
        let folder = sandbox.path().join("work");
        fs::create_dir(&folder).unwrap();
        Self { server: Server::start(&node, &folder).await, node, folder, _sandbox: sandbox }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_token_opens_the_server_and_no_configuration_shows_it() {
    let Alone { server, node, folder, .. } = &Alone::new().await;
    let request = || server.anonymous(Method::GET, "service-info");
    for refused in [request(), request().bearer_auth("wrong"), request().basic_auth(&server.token, Some(""))] {
        assert_eq!(refused.send().await.unwrap().status(), StatusCode::UNAUTHORIZED);
    }
    assert_eq!(request().basic_auth("me", Some(&server.token)).send().await.unwrap().status(), StatusCode::OK);
    assert_eq!(server.get("service-info").await["type"]["version"], "1.1.0");

    for (engine, file) in [("cromwell", "cromwell.json"), ("nextflow", "token")] {
        let mut command = tes(node, folder);
        command.args(["config", engine]);
        let text = finish(command).await.stdout;
        let file = state_of(folder).join("tombolo/tes").join(file);
        assert!(text.contains(&server.url), "{text}");
        assert!(text.contains(file.to_str().unwrap()), "{text}");
        assert!(!text.contains(&server.token), "{text}");
        assert!(fs::read_to_string(&file).unwrap().contains(&server.token));
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    }

    let mut second = tes(node, folder);
    second.arg("--folder").arg(folder);
    assert!(finish(second).await.stderr.contains("already running"));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_and_oversized_requests_get_errors() {
    let Alone { server, .. } = &Alone::new().await;
    let oversized = " ".repeat((8 << 20) + 1);
    for (method, path, body, status) in [
        (Method::POST, "tasks", "{", 400),
        (Method::POST, "tasks", r#"{"executors": [{"image": 1}]}"#, 400),
        (Method::POST, "tasks", oversized.as_str(), 413),
        (Method::POST, "tasks/tes-1-0:cancel", "", 404),
        (Method::GET, "tasks/..%2Ftoken", "", 404),
        (Method::GET, "tasks?view=ALL", "", 400),
        (Method::GET, "tasks?state=DONE", "", 400),
        (Method::GET, "tasks?page_size=2048", "", 400),
        (Method::GET, "tasks?page_token=x", "", 400),
        (Method::GET, "other", "", 404),
        (Method::DELETE, "tasks", "", 405),
    ] {
        let (found, problem) = server.send(method, path, body.to_owned()).await;
        assert_eq!(found, status, "{path}: {problem}");
        assert!(problem["msg"].is_string(), "{problem}");
    }
    assert_eq!(server.get("tasks").await, json!({"tasks": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_job_starts_for_files_that_may_not_travel() {
    let Alone { server, node, folder, .. } = &Alone::new().await;
    fs::write(folder.with_file_name("secret"), "").unwrap();
    for (name, file) in [("linked", "a"), ("project", ".env")] {
        fs::create_dir(folder.join(name)).unwrap();
        fs::write(folder.join(name).join(file), "").unwrap();
    }
    symlink("../../secret", folder.join("linked/link")).unwrap();
    symlink("..", folder.join("up")).unwrap();
    fs::write(folder.join("copy"), &server.token).unwrap();
    for (list, name, reason) in [
        ("inputs", "../secret", "may not read"),
        ("inputs", "up/secret", "may not read"),
        ("inputs", "linked", "may not read"),
        ("inputs", "missing", "cannot read"),
        ("inputs", "project", "may hold secrets"),
        ("inputs", "copy", "never uploads"),
        ("outputs", "../new", "without '..'"),
        ("outputs", "up/new", "may not write"),
    ] {
        let mut refused = task("true");
        refused[list] = json!([{"url": folder.join(name), "path": "/file"}]);
        let ended = server.run(&refused, "SYSTEM_ERROR").await;
        assert!(system_log(&ended).contains(reason), "{name}: {ended:#}");
    }
    assert_eq!(node.until("/v1/intents", |_| true).await.unwrap(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn listings_have_views_filters_and_pages() {
    let Alone { server, .. } = &Alone::new().await;
    let mut ids = Vec::new();
    for (name, tags) in [("align-1", json!({"run": "a"})), ("align-2", json!({"run": "b"})), ("sort", json!({}))] {
        let mut waiting = task("true");
        waiting["name"] = json!(name);
        waiting["tags"] = tags;
        waiting["inputs"] = json!([{"path": "/a", "content": "text"}]);
        ids.push(server.create(&waiting).await);
    }
    server.send(Method::POST, &format!("tasks/{}:cancel", ids[0]), String::new()).await;
    assert_eq!(server.until(&ids[0], &[]).await["state"], "CANCELED");

    let names =
        |page: &Value| Value::from_iter(page["tasks"].as_array().unwrap().iter().map(|task| task["name"].clone()));
    for (query, expected) in [
        ("name_prefix=align", json!(["align-2", "align-1"])),
        ("tag_key=run", json!(["align-2", "align-1"])),
        ("tag_key=run&tag_value=b", json!(["align-2"])),
        ("state=CANCELED", json!(["align-1"])),
    ] {
        assert_eq!(names(&server.get(&format!("tasks?view=BASIC&{query}")).await), expected, "{query}");
    }
    let first = server.get("tasks?view=BASIC&page_size=2").await;
    assert_eq!(names(&first), json!(["sort", "align-2"]));
    assert_eq!(first["tasks"][0]["inputs"], json!([{"path": "/a", "type": "FILE"}]));
    let token = first["next_page_token"].as_str().unwrap();
    let second = server.get(&format!("tasks?page_size=2&page_token={token}")).await;
    assert_eq!(second, json!({"tasks": [{"id": ids[0], "state": "CANCELED"}]}));
    assert_eq!(server.get(&format!("tasks/{}?view=FULL", ids[1])).await["inputs"][0]["content"], "text");
}
