//! Several files, `extends`, `include` and profiles.

use compose::is_compose;

use crate::sample::{sample, web};

const BASE: &str = "services:
  web:
    image: nginx
    command: [one, two]
    environment: [A=1, B=1, C=1]
    ports: ['8080:80', '8443:443']
    volumes: ['./a:/etc/a:ro', './a:/etc/b:ro']
  db: { image: postgres }
";

#[test]
fn an_override_merges_into_the_first_file() {
    let changes = "services:
  web:
    command: three
    environment: { B: 2, C: !reset null }
    ports: [{ target: 80, published: 8080 }, '9000:90']
    volumes: [{ type: bind, source: ./b, target: /etc/b/ }]
  db:
";
    let project = sample(BASE).file("compose.override.yml", changes).file("a", "a").file("b", "b");
    let app = project.shell("C", "shell").runs();
    assert_eq!(app.container("web").args, ["three"]);
    assert_eq!(app.env("web"), ["A=1", "B=2"]);
    assert_eq!(app.local_ports("web"), [(Some(8080), 80), (Some(8443), 443), (Some(9000), 90)]);
    assert_eq!([app.contents("web", "/etc/a"), app.contents("web", "/etc/b")], [["a"], ["b"]]);
    assert_eq!(app.names(), ["web", "db"]);
}

#[test]
fn tags_remove_and_replace_values() {
    let changes = "services:
  web:
    ports: !override
      - 81:80
    environment: !override { D: 4 }
    volumes: !reset []
    command: !reset
  db: !reset
";
    let app = sample(BASE).file("compose.override.yaml", changes).runs();
    assert_eq!(app.local_ports("web"), [(Some(81), 80)]);
    assert_eq!(app.env("web"), ["D=4"]);
    assert!(app.container("web").mounts.is_empty());
    assert!(app.container("web").args.is_empty());
    assert_eq!(app.names(), ["web"]);
}

#[test]
fn errors_name_the_file_of_their_value() {
    let project = web("privileged: true").file("compose.override.yaml", "services:\n  web:\n    prots: [80]");
    project.is_refused(&["(compose.yaml, line 2)", "did you mean 'ports'? (compose.override.yaml, line 3)"]);
    sample("services:\n  web: [").is_refused(&["compose.yaml: ", "line 2"]);
}

#[test]
fn the_variable_chooses_the_files_and_a_named_file_stands_alone() {
    let project = || web("").file("compose.override.yaml", "services: { db: { image: a } }");
    let listed = project().file(".env", "COMPOSE_FILE=compose.yaml:more/b.yml").file("page", "top");
    let app = listed.file("more/b.yml", "services: { b: { image: a, volumes: ['./page:/page'] } }").runs();
    assert_eq!((app.names(), app.contents("b", "/page")), (vec!["web", "b"], vec!["top".to_owned()]));
    let file = ("/home/ada/My_Shop/compose.yaml".into(), "services: { web: { image: a } }".to_owned());
    let alone = project().with(|options| options.files = vec![file]).runs();
    assert_eq!(alone.names(), ["web"]);
    alone.has_note("compose.override.yaml: left out");
}

#[test]
fn a_service_extends_one_whose_paths_start_at_its_own_file() {
    let text = "services:
  web: { extends: { file: common/base.yml, service: app }, environment: [B=2] }
  worker: { extends: web, command: work }";
    let base = "services:
  root: { image: a, environment: { A: 1, B: 1 } }
  app: { extends: root, volumes: ['./page:/page:ro'] }";
    let app = sample(text).file("common/base.yml", base).file("common/page", "inner").runs();
    assert_eq!(app.names(), ["web", "worker"]);
    assert_eq!(app.env("worker"), ["A=1", "B=2"]);
    assert_eq!(app.contents("worker", "/page"), ["inner"]);
    sample("services: { a: { extends: b }, b: { extends: a } }").is_refused(&["in a cycle"]);
    web("extends: nothing").is_refused(&["compose.yaml has no service 'nothing'"]);
}

#[test]
fn an_included_project_has_its_own_folder_and_variables() {
    let inner = "services:
  db: { image: 'db:$TAG', volumes: ['data:/data', './init:/init:ro'] }
  web: { image: other, command: other }
volumes: { data: }";
    let project = sample("include: [db/compose.yaml]\nservices: { web: { image: nginx, depends_on: [db] } }");
    let app = project.file("db/compose.yaml", inner).file("db/.env", "TAG=17").file("db/init", "sql").runs();
    assert_eq!((&*app.container("db").image, &*app.container("web").image), ("db:17", "nginx"));
    assert_eq!(app.container("web").args, ["other"]);
    assert_eq!(app.contents("db", "/init"), ["sql"]);
    sample("include: [compose.yaml, compose.yaml]").is_refused(&["in a cycle"]);
}

#[test]
fn included_projects_share_the_outer_variables_and_their_own_are_limited() {
    let variables: String = (0..5000).map(|number| format!("V{number}=1\n")).collect();
    let project = || {
        sample(&format!("include: [{}]", ["db/compose.yaml"; 50].join(", ")))
            .file("db/compose.yaml", "services: { db: { image: 'db:$V7' } }")
    };
    assert_eq!(project().file(".env", &variables).file("db/.env", "V7=2").runs().container("db").image, "db:1");
    project().file("db/.env", &variables).is_refused(&["more than 128 MiB"]);
}

#[test]
fn services_of_other_profiles_are_ignored_with_their_errors() {
    let text = "services:
  web: { image: a, depends_on: { tools: { condition: service_started, required: false } } }
  tools: { image: a, profiles: [tools] }
  debug: { build: ., profiles: [debug], command: '${KEY:?}' }";
    assert_eq!(sample(text).runs().names(), ["web"]);
    assert_eq!(sample(text).file(".env", "COMPOSE_PROFILES=x,tools").runs().names(), ["web", "tools"]);
    sample(text).with(|options| options.profiles = vec!["debug".into()]).is_refused(&["debug: build", "KEY"]);
    sample(&text.replace("false", "true")).is_refused(&["web: depends_on.tools", "--profile"]);
}

#[test]
fn compose_files_are_told_from_other_documents() {
    assert!(is_compose("services: {}\nconfigs:\n  a:\n    content: |\n      apiVersion: 1"));
    assert!(is_compose("include: [b.yaml]"));
    assert!(is_compose("services: ["));
    assert!(!is_compose("{ apiVersion: v1, services: [] }"));
    assert!(!is_compose("kind: ["));
}
