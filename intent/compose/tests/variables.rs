//! Interpolation, `.env`, `env_file` and the project's name.

use crate::sample::{sample, web};

#[test]
fn variables_are_replaced_in_all_forms() {
    let cases = [
        ("$SET ${SET}x $UNSET.", "1 1x ."),
        ("${EMPTY:-a} ${EMPTY-a} ${UNSET-a}", "a  a"),
        ("${SET:+a} ${EMPTY:+a} ${EMPTY+a} ${UNSET+a}.", "a  a ."),
        ("${UNSET:-${EMPTY:-${SET}}}", "1"),
        ("${SET:-${UNSET:?never}} ${EMPTY?}.", "1 ."),
        ("${UNSET:-{a}}", "{a}"),
        ("$$SET $2a$14 é$é $", "$SET $2a$14 é$é $"),
    ];
    for (written, filled) in cases {
        let project = web(&format!("environment: {{ A: '{written}' }}")).shell("SET", "1").shell("EMPTY", "");
        assert_eq!(project.runs().env("web"), [format!("A={filled}")], "{written}");
    }
    web("command: [$UNSET]").runs().has_note("UNSET: the variable is not set");
    web("command: ['${KEY:?see the README}']").is_refused(&["web: command[0]", "KEY", "see the README", "line 2"]);
    web("labels: ['a=${A'], user: '${A%b}'").is_refused(&["has no '}'", "'${A%b}' is not a valid variable"]);
}

#[test]
fn values_get_their_type_after_interpolation() {
    let project = web("ports: ['${PORT}:80'], read_only: '${RO}', scale: '${N}', environment: { V: 1.10, M: 0644 }");
    let app = project.file(".env", "PORT=8080\nRO=true\nN=0").runs();
    assert_eq!(app.local_ports("web"), [(Some(8080), 80)]);
    assert!(app.container("web").read_only);
    assert!(app.component("web").replicas == 0);
    assert_eq!(app.env("web"), ["M=0644", "V=1.10"]);
}

#[test]
fn providers_replace_nothing_in_commands_and_variables() {
    let app = web("command: ['echo $$(A) $$$$ $$A'], environment: { A: $(B) }").runs();
    assert_eq!(app.container("web").args, ["echo $$(A) $$$ $A"]);
    assert_eq!(app.env("web"), ["A=$$(B)"]);
}

#[test]
fn files_with_variables_are_read_as_compose_reads_them() {
    let text = "# note\nA=text # note\nB=text# note\nC=\"x $A\\n\\$A\"\nD='x $A\\n'\nE=\"two\nlines\" # note\nexport F=1\n\
                G: 1\nH = 1\nI=\nJ\nK\nL= # note\n";
    let wanted = ["A=text", "B=text# note", "C=x text\n$A", "D=x $A\\n", "E=two\nlines", "F=1", "G=1", "H=1", "I="];
    for text in [text.to_owned(), text.replace('\n', "\r\n")] {
        let app = web("env_file: web.env").file("web.env", &text).shell("J", "shell").runs();
        assert_eq!(app.env("web"), [&wanted[..], &["J=shell", "L="]].concat());
    }
    let errors = web("env_file: a").file("a", "A=1\nB=\"s3cret").is_refused(&["a, line 2", "no closing quote"]);
    assert!(!errors.contains("s3cret"));
    web("env_file: .env.production").is_refused(&["web: env_file[0]: .env.production doesn't exist"]);
}

#[test]
fn later_sources_of_variables_win() {
    let files = "env_file: [a, { path: b, format: raw }, { path: c, required: false }]";
    let project =
        web(&format!("{files}, environment: [C=own, D, E, F]")).file("a", "A=a\nB=a\nC=a").file("b", "B='$A'");
    let app = project.file(".env", "D=file\nE=file\nUNUSED=1").shell("E", "shell").runs();
    assert_eq!(app.env("web"), ["A=a", "B='$A'", "C=own", "D=file", "E=shell"]);
}

#[test]
fn private_values_travel_in_the_bundle_and_their_sources_are_listed() {
    let project = web("environment: { A: 'db://${PASSWORD}', B: plain }").file(".env", "PASSWORD=${TOKEN}\nX=$OTHER");
    let app = project.shell("TOKEN", "s3cret").shell("OTHER", "1").runs();
    assert_eq!(app.env("web"), ["A=db://s3cret", "B=plain"]);
    assert!(!format!("{:?}", app.0).contains("s3cret"));
    assert_eq!(Vec::from_iter(&app.0.sent.variables), ["TOKEN"]);
    assert_eq!(Vec::from_iter(app.0.sent.files.keys()), [".env"]);
}

#[test]
fn variables_that_double_each_other_reach_a_limit() {
    let text = format!("A={}\n{}", "x".repeat(1 << 20), "A=$A$A\n".repeat(40));
    web("").file(".env", &text).is_refused(&["grows by more than"]);
}

#[test]
fn the_name_comes_from_the_user_the_variable_the_file_or_the_folder() {
    assert_eq!(web("").runs().0.intent.name, "my-shop");
    let named =
        || sample("name: ${KIND:-small}_shop\nservices: { web: { image: a, command: [$COMPOSE_PROJECT_NAME] } }");
    assert_eq!(named().runs().0.intent.name, "small-shop");
    assert_eq!(named().runs().container("web").args, ["small-shop"]);
    let with_variable = || named().file(".env", "COMPOSE_PROJECT_NAME=store");
    assert_eq!(with_variable().runs().0.intent.name, "store");
    assert_eq!(with_variable().with(|options| options.name = Some("mine".into())).runs().0.intent.name, "mine");
}
