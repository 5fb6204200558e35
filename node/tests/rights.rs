//! Tokens with limited rights get no secret of the node, and no file or variable of its daemon.

use std::fs;

use reqwest::Client;

use crate::support::{self, intent, offer, running, submit, text};

#[tokio::test(flavor = "multi_thread")]
async fn limited_tokens_get_no_secret_and_no_file_of_the_daemon() {
    const PRIVATE: &str = "kept-private";
    let sandbox = support::sandbox();
    let node = sandbox.create_domain_as("node", "test", "supernode", &offer("4", "4Gi", 8)).await.unwrap();
    let file = sandbox.path().join(format!("{PRIVATE}.env"));
    fs::write(&file, format!("PASSWORD={PRIVATE}\n")).unwrap();
    let file = file.display();
    let service = sandbox.path().join("service.yaml");
    let offered = format!(
        "name: db\nkind: Service\nprice: {{ amount: 0, currency: EUR }}\ncharacteristics: {{ name: db, category: db, seats: 1 }}\n\
         endpoints: [{{ name: sql, port: 80, to: '{PRIVATE}.invalid:80' }}]\naccount: {{ file: {file} }}\n"
    );
    fs::write(&service, offered).unwrap();
    node.expect(&["flavours", "offer", service.to_str().unwrap()]).await.unwrap();
    let workload = format!(
        "  workloads:\n    - {{ name: web, wasm: ./hello.wasm, args: [{PRIVATE}], env: {{ PASSWORD: {PRIVATE} }}, \
         ports: [{{ name: http, port: 80 }}], resources: {{ cpu: 500m, memory: 64Mi }} }}\n"
    );
    let id = submit(&node, &intent(&sandbox, "page", &workload)).await;
    running(&node, &id).await;

    let admin = fs::read_to_string(node.dir().join("api.token")).unwrap();
    let login = node.get("/v1/library/login").await.unwrap();
    let invited = node.json(&["domain", "invite"]).await.unwrap();
    let secrets = [PRIVATE, admin.trim(), text(&login, "token"), text(&login, "hubToken"), text(&invited, "token")];
    // This scope includes `read`.
    let token = node.expect(&["token", "create", "colleague", "--scope", "operate"]).await.unwrap();
    let client = Client::new();
    let api = node.api().unwrap();
    let description = node.get("/openapi.json").await.unwrap();
    let paths = description["paths"].as_object().unwrap();
    let mut answered = 0;
    // The stream of events has no end.
    for (path, _) in paths.iter().filter(|(path, calls)| calls["get"].is_object() && *path != "/v1/events") {
        let request = client.get(format!("{api}{}", path.replace("{id}", &id))).bearer_auth(token.trim());
        let response = request.send().await.unwrap();
        answered += usize::from(response.status().is_success());
        let body = response.text().await.unwrap();
        assert_eq!(secrets.iter().find(|secret| body.contains(**secret)), None, "{path}: {body}");
    }
    assert!(answered > 35, "only {answered} calls have succeeded");

    let no_folder = "submitted without its folder";
    for (manifest, reason) in [
        (format!("services: {{ a: {{ image: x, env_file: {file} }} }}"), no_folder),
        (format!("services: {{ a: {{ image: x, volumes: ['{file}:/f'] }} }}"), no_folder),
        (format!("services: {{ a: {{ extends: {{ file: {file}, service: b }} }} }}"), no_folder),
        (format!("services: {{ a: {{ image: x }} }}\ninclude: [{file}]"), no_folder),
        (format!("services: {{ a: {{ image: x, secrets: [s] }} }}\nsecrets: {{ s: {{ file: {file} }} }}"), no_folder),
        ("services: { a: { image: 'x${PATH:?}' } }".to_owned(), "PATH has no value"),
        (fs::read_to_string(sandbox.path().join("page.yaml")).unwrap(), "can't read the file './hello.wasm'"),
    ] {
        let request = client.post(format!("{api}/v1/manifests")).bearer_auth(token.trim()).body(manifest.clone());
        let body = request.send().await.unwrap().text().await.unwrap();
        assert!(body.contains(reason), "{manifest}: {body}");
    }
}
