//! Parses intents, and checks the error message for each mistake.

#![allow(clippy::unwrap_used)]

use kernel::Span;
use proptest::prelude::*;

use super::*;

const WHOLE: &str = r#"
apiVersion: tombolo/v1
kind: Intent
metadata: { name: hello }
spec:
  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi, storage: 1Gi }
      ports: [{ name: http, port: 80 }]
      env: { GREETING: "hello" }
      args: [--loud]
      replicas: 2
      restart: always
      wall: 10m
      reach: [example.org]
    - name: db
      image: docker.io/library/nginx:1.27
      resources: { cpu: 1.5, memory: 1e9 }
      ports: [{ name: http, port: 80, local: 8080 }, { name: admin, port: 81 }]
  where: { location: IT, latencyMs: 50, domains: [beta], notDomains: [gamma], architecture: amd64, tags: [edge] }
  price: { max: 0.10, currency: EUR, period: hour }
  term: 1h30m
  wait: 5m
  uses: [{ name: store, service: postgres, price: { max: 0.01 } }, { name: model, service: gpt }]
"#;

const LEAST: &str = "
apiVersion: tombolo/v1
kind: Intent
metadata: { name: hello }
spec:
  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi }
";

fn resolved(text: &str) -> Intent {
    parse(text).unwrap().resolve(|_| Ok::<_, ()>((Digest([7; 32]), 1234))).unwrap()
}

/// Checks the error message for the minimal intent after one change.
fn refused(from: &str, to: &str, expected: &str) {
    assert!(LEAST.contains(from), "{from}");
    assert_eq!(parse(&LEAST.replacen(from, to, 1)).unwrap_err().to_string(), expected);
}

#[test]
fn every_field_is_read() {
    let intent = resolved(WHOLE);
    let [web, db] = &intent.workloads[..] else { unreachable!() };
    assert_eq!(web.workload.image, Image::Wasm { digest: Digest([7; 32]), size: 1234, mounts: BTreeMap::new() });
    assert_eq!(web.workload.resources.to_string(), "cpu 500m, memory 64Mi, storage 1Gi");
    assert_eq!(web.workload.ports, [crate::Port::tcp("http", 80)]);
    assert_eq!(web.workload.env["GREETING"], "hello");
    assert_eq!(web.workload.args, ["--loud"]);
    assert_eq!(web.workload.reach, ["example.org"]);
    assert_eq!((web.replicas, db.replicas), (2, 1));
    assert_eq!((web.workload.restart, db.workload.restart), (Restart::Always, Restart::OnFailure));
    assert_eq!(web.workload.wall.unwrap().to_string(), "10m");
    assert_eq!(db.workload.image, Image::Oci("docker.io/library/nginx:1.27".to_owned()));
    assert_eq!(db.workload.resources.cpu, Quantity::millis(1500));
    assert_eq!(db.workload.resources.memory, Quantity::units(1_000_000_000));
    assert_eq!(intent.ceiling.unwrap().to_string(), "0.1EUR/h");
    assert_eq!(intent.term.to_string(), "1h30m");
    assert_eq!(intent.wait, Some(Span::secs(300)));
    let uses =
        intent.uses.iter().map(|usage| (&*usage.name, &*usage.service, usage.ceiling.map(|rate| rate.to_string())));
    assert_eq!(uses.collect::<Vec<_>>(), [("store", "postgres", Some("0.01EUR/h".to_owned())), ("model", "gpt", None)]);
    assert_eq!((web.local.len(), &db.local), (0, &BTreeMap::from([("http".to_owned(), 8080)])));
    let place = &intent.place;
    assert_eq!((place.location.as_deref(), place.latency_ms), (Some("IT"), Some(50)));
    assert_eq!((&place.domains[..], &place.not_domains[..]), (&["beta".to_owned()][..], &["gamma".to_owned()][..]));
    assert_eq!((place.architecture.as_deref(), &place.tags[..]), (Some("amd64"), &["edge".to_owned()][..]));
    let names: Vec<_> = (1..=2).map(|number| web.replica(number).name).collect();
    assert_eq!((names, db.replica(1).name), (vec!["web-1".to_owned(), "web-2".to_owned()], "db".to_owned()));
}

#[test]
fn missing_fields_have_defaults() {
    let intent = resolved(LEAST);
    assert_eq!((intent.term, intent.ceiling, &intent.place), (DEFAULT_TERM, None, &Constraints::default()));
    assert_eq!((intent.workloads[0].replicas, intent.wait), (1, None));
    let priced = resolved(&format!("{LEAST}  price: {{ max: 2 }}\n  where:\n"));
    assert_eq!(priced.ceiling.unwrap().to_string(), "2EUR/h");
    let in_dollars = resolved(&format!("{LEAST}  price: $0.50/h\n"));
    assert_eq!(in_dollars.ceiling.unwrap().to_string(), "0.5USD/h");
}

#[test]
fn each_component_is_asked_for_and_a_failure_to_find_it_is_passed_on() {
    let twice = format!("{LEAST}    - {{ name: b, wasm: ./hello.wasm, resources: {{ cpu: 1, memory: 1Mi }} }}\n");
    let parsed = parse(&twice).unwrap();
    assert_eq!(parsed.files().collect::<Vec<_>>(), ["./hello.wasm"]);
    assert_eq!(parsed.name(), "hello");
    assert_eq!(parsed.resolve(|path| Err::<(Digest, u64), _>(path.to_owned())), Err("./hello.wasm".to_owned()));
}

#[test]
fn an_intent_goes_through_json_unchanged() {
    for text in [WHOLE, LEAST] {
        let intent = resolved(text);
        let json = serde_json::to_string(&intent).unwrap();
        assert_eq!(serde_json::from_str::<Intent>(&json).unwrap(), intent, "{json}");
    }
    let json = serde_json::to_value(resolved(WHOLE)).unwrap();
    assert_eq!(json["where"]["latencyMs"], 50);
    assert_eq!(json["workloads"][0]["workload"]["resources"]["cpu"], "500m");
    assert_eq!((&json["wait"], &json["workloads"][1]["local"]["http"]), (&"5m".into(), &8080.into()));
}

#[test]
fn unset_fields_are_omitted_from_json() {
    let json = serde_json::to_value(resolved(LEAST)).unwrap();
    let keys = |value: &serde_json::Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(&json), ["ceiling", "name", "term", "where", "workloads"]);
    assert_eq!(keys(&json["workloads"][0]), ["replicas", "workload"]);
}

#[test]
fn text_values_keep_their_spelling() {
    let written = ["NO", "on", "y", "True", "false", "1.10", "007", "8080", "1e3", "0x1F", "12:30", "-1", "+5", ".5"];
    let env: Vec<_> = written.iter().enumerate().map(|(at, text)| format!("V{at}: {text}")).collect();
    let spec = format!("      env: {{ {} }}\n      args: [1.10, off, 2]\n      resources", env.join(", "));
    let block =
        format!("{}  where: {{ location: NO, tags: [1.20, yes] }}\n", LEAST.replacen("      resources", &spec, 1));
    for text in [block.clone(), format!("# ünïcödé 🏖\n{LEAST}---\n{block}"), block.replace('\n', "\r\n")] {
        let intent = parse_many(&text).unwrap().pop().unwrap().resolve(|_| Ok::<_, ()>((Digest([7; 32]), 1))).unwrap();
        let workload = &intent.workloads[0].workload;
        let read: Vec<_> = (0..written.len()).map(|at| workload.env[&format!("V{at}")].as_str()).collect();
        assert_eq!(read, written);
        assert_eq!(workload.args, ["1.10", "off", "2"]);
        assert_eq!(
            (intent.place.location.as_deref(), &intent.place.tags[..]),
            (Some("NO"), &["1.20".to_owned(), "yes".to_owned()][..])
        );
    }
    let aliased = LEAST.replacen(
        "      resources",
        "      env: { A: &version 1.10, B: *version, C: !!str 1.20 }\n      resources",
        1,
    );
    let env = &resolved(&aliased).workloads[0].workload.env;
    assert_eq!((env["A"].as_str(), env["B"].as_str(), env["C"].as_str()), ("1.10", "1.10", "1.20"));
}

#[test]
fn a_number_in_quotes_is_that_number() {
    let quoted = LEAST.replacen(
        "      resources",
        "      replicas: \"2\"\n      ports: [{ name: a, port: '80' }]\n      resources",
        1,
    );
    let component = &resolved(&quoted).workloads[0];
    assert_eq!((component.replicas, component.workload.ports[0].port), (2, 80));
}

#[test]
fn json_is_read_as_well() {
    let json = r#"{"apiVersion": "tombolo/v1", "kind": "Intent", "metadata": {"name": "a"}, "spec": {"workloads":
        [{"name": "b", "image": "c", "resources": {"cpu": 1, "memory": "1Mi"}}]}}"#;
    assert_eq!(parse(json).unwrap().name(), "a");
}

#[test]
fn several_documents_are_several_intents() {
    let second = LEAST.replacen("hello", "other", 1);
    let names: Vec<_> = parse_many(&format!("{LEAST}---\n{second}---\n"))
        .unwrap()
        .iter()
        .map(|intent| intent.name().to_owned())
        .collect();
    assert_eq!(names, ["hello", "other"]);
    let error = parse(&format!("{LEAST}---\n{second}")).unwrap_err();
    assert_eq!(error.to_string(), "expected a single intent, but the text contains 2 intents");
}

#[test]
fn unknown_keys_are_refused_with_the_nearest_known_one() {
    refused(
        "wasm:",
        "wams:",
        "spec.workloads[0].wams (line 8, column 13): the key 'wams' is unknown: did you mean 'wasm'?",
    );
    refused(
        "cpu:",
        "pods: 3, cpu:",
        "spec.workloads[0].resources.pods (line 9, column 26): the key 'pods' is unknown: expected one of cpu, memory, \
         storage, gpu",
    );
    refused(
        "wasm:",
        "command: [sh]\n      wasm:",
        "spec.workloads[0].command (line 8, column 16): a WebAssembly component can't set 'command': use 'args'",
    );
    refused(
        "spec:\n",
        "spec:\n  where: { notdomains: [a] }\n",
        "spec.where.notdomains (line 6, column 24): the key 'notdomains' is unknown: did you mean 'notDomains'?",
    );
}

#[test]
fn another_kind_of_document_is_named() {
    refused(
        "tombolo/v1",
        "apps/v1",
        "apiVersion (line 2, column 13): unknown version 'apps/v1': only tombolo/v1 Intent is supported",
    );
    refused(
        "tombolo/v1",
        "v2",
        "apiVersion (line 2, column 13): unknown version 'v2': only tombolo/v1 Intent is supported",
    );
    refused(
        "tombolo/v1",
        "tombolo/v2",
        "apiVersion (line 2, column 13): unknown version 'tombolo/v2': only tombolo/v1 Intent is supported",
    );
    refused(
        "Intent",
        "Intend",
        "kind (line 3, column 7): unknown kind 'Intend' of tombolo/v1: only tombolo/v1 Intent is supported",
    );
    let deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: a, labels: { b: c } }\nspec: {}\n";
    assert_eq!(
        parse(deployment).unwrap_err().to_string(),
        "kind (line 2, column 7): unsupported kind 'Deployment' of apps/v1: only tombolo/v1 Intent is supported",
    );
}

#[test]
fn invalid_value_error_has_position() {
    refused("name: hello }", "}", "metadata (line 4, column 11): 'name' is missing");
    refused(
        "name: web",
        "name: Web_1",
        "spec.workloads[0].name (line 7, column 13): invalid name 'Web_1': use 1 to 63 lower-case letters, digits and \
         hyphens, starting and ending with a letter or digit",
    );
    refused(
        "500m",
        "abc",
        "spec.workloads[0].resources.cpu (line 9, column 25): 'abc' is not a quantity: write a number with an optional suffix, like 500m, 2, 1.5, 64Mi, 10G or 1e3",
    );
    refused("500m", "0", "spec.workloads[0].resources.cpu (line 9, column 25): must be greater than zero");
    refused("cpu: 500m, ", "", "spec.workloads[0].resources (line 9, column 18): 'cpu' is missing");
    refused(
        "500m",
        "[1]",
        "spec.workloads[0].resources.cpu (line 9, column 25): expected a number or a string, but found a list",
    );
    refused(
        "wasm: ./hello.wasm",
        "args: [a]",
        "spec.workloads[0] (line 7, column 7): a workload needs either 'wasm' or 'image'",
    );
    refused(
        "wasm: ./hello.wasm",
        "wasm: a\n      image: b",
        "spec.workloads[0].image (line 9, column 14): a workload cannot have both 'wasm' and 'image'",
    );
    refused(
        "wasm: ./hello.wasm",
        "image: a b",
        "spec.workloads[0].image (line 8, column 14): invalid image 'a b': it contains a space",
    );
    refused(
        "      resources",
        "      replicas: 65\n      resources",
        "spec.workloads[0].replicas (line 9, column 17): expected a whole number from 0 to 64, but found the number 65",
    );
    refused(
        "      resources",
        "      replicas: -1\n      resources",
        "spec.workloads[0].replicas (line 9, column 17): expected a whole number from 0 to 64, but found the number -1",
    );
    refused(
        "      resources",
        "      env: { A: [NO] }\n      resources",
        "spec.workloads[0].env.A (line 9, column 17): expected a string, but found a list",
    );
    refused(
        "      resources",
        "      replicas: 1.10\n      resources",
        "spec.workloads[0].replicas (line 9, column 17): expected a whole number from 0 to 64, but found the number 1.10",
    );
    refused(
        "      resources",
        "      replicas: True\n      resources",
        "spec.workloads[0].replicas (line 9, column 17): expected a whole number from 0 to 64, but found the boolean True",
    );
    refused(
        "      resources",
        "      env: { 1A: b }\n      resources",
        "spec.workloads[0].env (line 9, column 12): invalid variable name '1A': use letters, digits and _",
    );
    refused(
        "      resources",
        "      restart: maybe\n      resources",
        "spec.workloads[0].restart (line 9, column 16): unknown restart policy 'maybe': use always, on-failure, on-interruption or never",
    );
    refused(
        "      resources",
        "      wall: soon\n      resources",
        "spec.workloads[0].wall (line 9, column 13): 'soon' is not a duration: write it like 30s, 10m, 1h, 1h30m or 250ms",
    );
    refused(
        "      resources",
        "      ports: [{name: a, port: 1}, {name: a, port: 2}]\n      resources",
        "spec.workloads[0].ports[1].name (line 9, column 42): the name 'a' is already used by another port",
    );
    refused(
        "      resources",
        "      ports: [{name: a, port: 70000}]\n      resources",
        "spec.workloads[0].ports[0].port (line 9, column 31): expected a whole number from 1 to 65535, but found the number 70000",
    );
    refused(
        "spec:\n",
        "spec:\n  wait: 31d\n",
        "spec.wait (line 6, column 9): an intent can wait for capacity for at most 30d, not 31d",
    );
    let port = |local: &str| format!("      ports: [{{name: a, port: 80, local: {local}}}]\n      resources");
    refused(
        "      resources",
        &port("0"),
        "spec.workloads[0].ports[0].local (line 9, column 42): expected a whole number from 1 to 65535, but found the number 0",
    );
    refused(
        "      resources",
        "      ports: [{name: a, port: 80, local: 8080}, {name: b, port: 81, local: 8080}]\n      resources",
        "spec.workloads[0].ports[1].local (line 9, column 76): local port 8080 is already used for another port",
    );
    refused("spec:\n", "spec:\n  term: 0s\n", "spec.term (line 6, column 9): invalid term 0s: must be from 1s to 30d");
    refused(
        "spec:\n",
        "spec:\n  price: { max: 1, currency: euro }\n",
        "spec.price.currency (line 6, column 30): 'euro' is not a currency of three capital letters, such as EUR",
    );
    refused("spec:\n", "spec:\n  price: { currency: EUR }\n", "spec.price (line 6, column 10): 'max' is missing");
    refused(
        "spec:\n",
        "spec:\n  price: { max: -1 }\n",
        "spec.price.max (line 6, column 17): '-1' is not an amount of money, such as 0.10, with at most six decimal places",
    );
    refused(
        "spec:\n",
        "spec:\n  where: { domains: [A], notDomains: [b, a] }\n",
        "spec.where.notDomains (line 6, column 38): 'A' is also listed in spec.where.domains",
    );
    refused(
        "spec:\n",
        "spec:\n  where: { domains: beta }\n",
        "spec.where.domains (line 6, column 21): expected a list, but found the string 'beta'",
    );
}

#[test]
fn names_are_those_of_one_workload_or_replica_only() {
    let with = |first: &str, second: &str| {
        let text = format!("{LEAST}    - {{ name: {second}, image: a, resources: {{ cpu: 1, memory: 1Mi }} }}\n");
        parse(&text.replacen("name: web", first, 1)).map(|_| ()).map_err(|error| error.why)
    };
    assert_eq!(with("name: web", "db"), Ok(()));
    assert_eq!(with("name: web", "web"), Err("the name 'web' is already used by another workload".to_owned()));
    let replica = Err("the name 'web-2' is already used by a replica of another workload".to_owned());
    assert_eq!(with("replicas: 2\n      name: web", "web-2"), replica);
    assert_eq!(
        with("replicas: 2\n      name: web", "web"),
        Err("the name 'web' is already used by another workload".to_owned())
    );
}

#[test]
fn sizes_are_limited() {
    let many = |count: usize, replicas: u16| {
        let mut text = LEAST.split("    - name").next().unwrap().to_owned();
        for number in 0..count {
            text += &format!(
                "    - {{name: w{number}, image: a, replicas: {replicas}, resources: {{cpu: 1, memory: 1Mi}}}}\n"
            );
        }
        parse(&text).map(|_| ()).map_err(|error| error.why)
    };
    assert_eq!(many(64, 1), Ok(()));
    assert_eq!(many(65, 1), Err("65 workloads exceed the limit of 64".to_owned()));
    assert_eq!(many(4, 64), Ok(()));
    assert_eq!(many(5, 64), Err("320 replicas in total exceed the limit of 256".to_owned()));
    assert_eq!(many(0, 1), Err("'workloads' is missing".to_owned()));
    let long = parse(&format!("{LEAST}# {}", "x".repeat(MAX_TEXT))).unwrap_err();
    assert_eq!(
        long.to_string(),
        format!("the text is {} bytes long, which exceeds the limit of 65536", LEAST.len() + 2 + MAX_TEXT)
    );
}

#[test]
fn invalid_yaml_error_has_position() {
    for (text, at) in
        [("a: [", None), ("a: b: c", Some(1)), ("\ta: 1", Some(1)), ("a: 1\na: 2\n", Some(2)), ("*x", Some(1))]
    {
        let error = parse(text).unwrap_err();
        assert!(!error.to_string().contains('\n'), "{error}");
        if let Some(line) = at {
            assert_eq!(error.at.map(|(line, _)| line), Some(line), "{error}");
        }
    }
    for text in ["", "\n# nothing\n", "---\n---\n"] {
        assert_eq!(parse(text).unwrap_err().to_string(), "the text is empty; expected an intent");
    }
    assert_eq!(
        parse("7").unwrap_err().to_string(),
        "line 1, column 1: expected a mapping of keys to values, but found the number 7"
    );
}

#[test]
fn aliases_do_not_multiply_without_end() {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..12 {
        let before = format!("*a{}", level - 1);
        text += &format!("a{level}: &a{level} [{}]\n", vec![before; 10].join(", "));
    }
    assert!(parse(&text).is_err());
    let nested = format!("{}{}", "[".repeat(5000), "]".repeat(5000));
    assert!(parse(&nested).is_err());
}

proptest! {
    #[test]
    fn any_text_is_an_intent_or_one_sentence(text in "\\PC{0,200}", at in 0..LEAST.len(), cut in 0usize..40) {
        let _ = parse(&text);
        let mut changed = LEAST.to_owned();
        changed.replace_range(at..(at + cut).min(LEAST.len()), &text);
        if let Err(error) = parse(&changed) {
            prop_assert!(!error.to_string().contains('\n'), "{}", error);
        }
    }
}

#[test]
fn the_examples_are_intents() {
    for text in [include_str!("../../../examples/hello.yaml"), include_str!("../../../examples/batch.yaml")] {
        assert_eq!(parse(text).unwrap().files().count(), 1);
    }
}

#[test]
fn too_many_documents_are_refused_with_their_limit() {
    let error = parse(&"---\na: 1\n".repeat(MAX_DOCUMENTS + 1)).unwrap_err();
    assert!(error.to_string().contains("a file can have at most 64 documents"), "{error}");
}

const RESOURCES: &str = "      resources:";

#[test]
fn keys_of_tasks_make_a_job_with_workers() {
    let keys = "      out: [results, '*.csv']\n      tasks: { count: 200, atOnce: 4, retries: 2, maxFailures: 5, sharedFolder: true }\n      resources:";
    let text = LEAST.replace("wasm: ./hello.wasm", "image: box").replace(RESOURCES, keys);
    let intent = resolved(&text);
    let (component, tasks) = intent.job().unwrap();
    assert_eq!((component.replicas, component.workload.retries), (4, Some(2)));
    assert_eq!((tasks.count, tasks.max_failures, tasks.worker.as_ref().unwrap().out.len()), (200, Some(5), 2));
    assert!(tasks.worker.as_ref().unwrap().shared_folder);
}

fn job_with(keys: &str) -> Intent {
    let text = LEAST.replace("wasm: ./hello.wasm", "image: box");
    resolved(&text.replace(RESOURCES, &format!("      {keys}\n{RESOURCES}")))
}

#[test]
fn count_makes_a_sweep_even_of_one_task() {
    for (keys, is_sweep) in [("tasks: { count: 1 }", true), ("tasks: { retries: 1 }", false), ("out: results", false)] {
        assert_eq!(job_with(keys).job().unwrap().1.is_sweep(), is_sweep, "{keys}");
    }
}

#[test]
fn stored_job_of_one_task_only_becomes_a_sweep_with_another_change() {
    let stored = job_with("out: results");
    assert_eq!(job_with("out: results\n      tasks: { count: 1 }").without_new_defaults(&stored), stored);
    let changed = job_with("out: plots\n      tasks: { count: 1 }").without_new_defaults(&stored);
    assert!(changed.job().unwrap().1.is_sweep());
}

#[test]
fn variables_of_a_sweep_get_the_number_of_the_task() {
    let job = job_with("tasks: { count: 2 }\n      env: { SEED: '{#}', OPTIONS: '{}' }");
    assert_eq!(job.worker().unwrap().templates, ["SEED"]);
}

#[test]
fn wrong_tasks_are_refused() {
    for (keys, expected) in [
        ("tasks: { count: 100001 }", "100000"),
        ("tasks: { atOnce: 4 }", "tasks need either 'count' or 'each'"),
        ("tasks: { count: 4, each: a.txt }", "tasks need either 'count' or 'each'"),
        ("tasks: { count: 4 }\n      replicas: 2", "a workload with tasks or files can't set 'replicas'"),
        ("out: ../results", "../results"),
        ("outFile: ../results", "../results"),
        ("out: '{#}.txt'", "placeholders only work in the command"),
    ] {
        let error = parse(&LEAST.replace(RESOURCES, &format!("      {keys}\n{RESOURCES}"))).unwrap_err().to_string();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn memory_without_its_unit_is_refused() {
    for amount in ["1e9", "64", "512m"] {
        let error = parse(&WHOLE.replace("64Mi", amount)).err().map(|error| error.to_string());
        assert_eq!(error.is_some_and(|error| error.contains("such as Mi")), amount != "1e9", "{amount}");
    }
}
