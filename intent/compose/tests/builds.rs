//! Services whose images come from the user's machine.

use compose::Building;

use crate::sample::{Sample, sample};

fn project(services: &str) -> Sample {
    sample(&format!("services:\n  {services}")).file("Dockerfile", "").file("api/Dockerfile", "")
}

fn built(project: &Sample) -> Vec<String> {
    project.runs().0.sent.builds.into_iter().map(|build| build.image).collect()
}

#[test]
fn keys_become_single_options() {
    let text = "web:
    platform: linux/arm64
    build:
      dockerfile_inline: FROM $$BASE
      args: ['A=--x $$(id)', B, UNSET]
      labels: { l: a b }
      target: --push
      ssh: [default]
      secrets: [token, { source: key, target: k }]
      additional_contexts: [more=api]
secrets: { token: { environment: TOKEN }, key: { file: .env } }";
    let app = project(text).shell("B", "b").file(".env", "TOKEN=s3cret").runs();
    let build = &app.0.sent.builds[0];
    let options = [
        "--file=-",
        "--build-arg=A=--x $(id)",
        "--build-arg=B=b",
        "--label=l=a b",
        "--target=--push",
        "--platform=linux/arm64",
        "--build-context=more=/home/ada/My_Shop/api",
        "--ssh=default",
        "--secret=id=token,env=TOMBOLO_BUILD_SECRET_0",
        "--secret=id=k,src=/home/ada/My_Shop/.env",
    ];
    assert_eq!(build.options, options);
    assert_eq!((build.inline.as_deref(), &*build.secrets["TOMBOLO_BUILD_SECRET_0"]), (Some("FROM $BASE"), "s3cret"));
    assert_eq!([&build.image, &app.container("web").image], ["my-shop-web"; 2]);
    assert!(app.0.sent.variables.contains("B"));
    project("web: { build: { privileged: true, contxt: . } }").is_refused(&["privileged builds", "'context'?"]);
}

#[test]
fn published_images_are_only_built_on_request() {
    let text = "a: { build: ., image: me/a }
  b: { build: ., image: b }
  c: { build: ., image: me/c, pull_policy: build }
  d: { build: ., image: d, pull_policy: always }";
    assert_eq!(built(&project(text)), ["b", "me/c"]);
    assert_eq!(built(&project(text).with(|options| options.building = Building::Always)).len(), 4);
    assert!(built(&project(text).with(|options| options.building = Building::Never)).is_empty());
    project("a: { build: gone, image: a }").runs().has_note("gone doesn't exist");
}

#[test]
fn shared_and_base_images_are_built_once_and_first() {
    let text = "web: &web { image: app, build: { additional_contexts: { base: 'service:base' } } }
  worker: *web
  base: { build: api, profiles: [never] }";
    assert_eq!(built(&project(text)), ["my-shop-base", "app"]);
    project(&text.replace("service:base", "service:web")).is_refused(&["can't be built before"]);
    project("a: { image: x, build: . }\n  b: { image: 'x:latest', build: api }").is_refused(&["differently"]);
}

#[test]
fn paths_are_relative_to_the_file_that_has_them() {
    let text = "web: { extends: { file: api/c.yaml, service: api }, build: { args: [A=1] } }\ninclude: [api/c.yaml]";
    let other = "services: { api: { build: . }, saved: { image: ./a.tar } }";
    let app = project(text).file("api/c.yaml", other).file("api/a.tar", "").runs();
    assert_eq!(Vec::from_iter(app.0.sent.builds.iter().map(|build| &build.context)), ["/home/ada/My_Shop/api"; 2]);
    assert_eq!(app.container("saved").image, "docker-archive:api/a.tar");
}

#[test]
fn files_outside_the_project_need_permission() {
    for keys in [
        "build: /srv",
        "build: { dockerfile: /srv/Dockerfile }",
        "build: { additional_contexts: { a: /srv } }",
        "build: { ssh: [a=/srv/Dockerfile] }",
        "build: { secrets: [a] }",
        "image: /srv/Dockerfile",
    ] {
        let text = format!("web: {{ {keys} }}\nsecrets: {{ a: {{ file: /srv/Dockerfile }} }}");
        let project = project(&text).file("/srv/Dockerfile", "");
        project.is_refused(&["--allow /srv"]);
        project.with(|options| options.allowed = vec!["/srv".into()]).runs();
    }
    project("web: { build: . }").shell("HOME", "/home/ada/My_Shop").is_refused(&["home folder"]);
    project("web: { build: { ssh: { 'a=/srv/key': null } } }").is_refused(&["misread"]);
    project("web: { build: 'https://git.test/a.git' }")
        .with(|options| options.folder = None)
        .is_refused(&["submit FOLDER"]);
}
