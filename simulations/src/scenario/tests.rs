//! Tests of the parser and its error messages.
#![allow(clippy::unwrap_used)]

use kernel::{Quantity, Span};
use proptest::prelude::*;

use super::*;
use crate::{plan::Plan, plan::Trim, shipped};

const SMALL: &str = "# A story.\nlength = \"10m\"\n[[domains]]\nname = \"a\"\nnodes = 3\n";

fn read(text: &str) -> Result<Scenario, String> {
    Scenario::read("test", text).map_err(|error| error.what)
}

/// Parses the small scenario with more text appended.
fn with(extra: &str) -> Result<Scenario, String> {
    read(&format!("{SMALL}{extra}"))
}

fn fault(fields: &str) -> Fault {
    with(&format!("[[faults]]\n{fields}")).unwrap().faults.remove(0)
}

#[test]
fn scenario_has_its_description() {
    let scenario = read(SMALL).unwrap();
    assert_eq!((scenario.name.as_str(), scenario.about.as_str()), ("test", "A story."));
    assert_eq!((scenario.length, scenario.nodes(), scenario.domain_count()), (Span::secs(600), 4, 1));
}

#[test]
fn tasks_of_a_load_are_parsed_and_limited() {
    let load = |tasks: &str| {
        let rest =
            "per-second = 1\npattern = { first = 2 }\ncpu = \"1\"\nmemory = \"1Gi\"\nterm = \"1m\"\nlives = \"1m\"";
        with(&format!("[[load]]\nprogram = {{ tasks = {{ {tasks} }} }}\n{rest}"))
    };
    let scenario = load("count = 9, at-once = 3").unwrap();
    assert_eq!(scenario.load[0].program, Program::Tasks(TaskLoad { count: 9, at_once: 3, ..TaskLoad::default() }));
    assert_eq!(Plan::new(&scenario, 1, &Trim::default()).unwrap().arrivals.len(), 2);
    for (key, value) in [("count", 0), ("count", 100_001), ("at-once", 257), ("failures", 1001), ("retries", 1001)] {
        assert!(load(&format!("{key} = {value}")).unwrap_err().contains(key), "{key}");
    }
}

#[test]
fn all_kinds_of_faults_are_parsed() {
    let between = |least, most| Range { least: Span::secs(least), most: Span::secs(most) };
    let line = LinkSpec::default();
    let rows = [
        ("partition\"\nwho = \"nodes\"\nlasts = \"1s\"", FaultKind::Partition),
        ("hold\"\nwho = \"nodes\"\nlasts = \"1s\"", FaultKind::Hold),
        ("crash\"\nlasts = \"1s\"", FaultKind::Crash),
        ("bounce\"", FaultKind::Bounce),
        ("churn\"", FaultKind::Churn),
        ("slow\"\nlatency = \"1s..2s\"\nlasts = \"1s\"", FaultKind::Line(LinkSpec { latency: between(1, 2), ..line })),
        ("lossy\"\nlost = 7\nlasts = \"1s\"", FaultKind::Line(LinkSpec { lost: 7, ..line })),
        ("duplicate\"\ntwice = 7\nlost = 1\nlasts = \"1s\"", FaultKind::Line(LinkSpec { twice: 7, lost: 1, ..line })),
        ("reorder\"\nlate = 7\nlasts = \"1s\"", FaultKind::Line(LinkSpec { late: 7, ..line })),
        ("narrow\"\nbandwidth = 7\nlasts = \"1s\"", FaultKind::Line(LinkSpec { bandwidth: 7, ..line })),
        ("skewed-clock\"\nby = \"1s..2s\"\nlasts = \"1s\"", FaultKind::Skew(between(1, 2))),
        ("full-disk\"\nlasts = \"1s\"", FaultKind::FullDisk),
        ("slow-disk\"\nsync = \"1s..2s\"\nlasts = \"1s\"", FaultKind::SlowDisk(between(1, 2))),
        ("lost-disk\"\nlasts = \"1s\"", FaultKind::LostDisk),
        ("liar\"\npercent = 9\nlasts = \"1s\"", FaultKind::Lie(9)),
        ("upgrade\"", FaultKind::Upgrade),
        ("reprice\"\npercent = 9", FaultKind::Reprice(9)),
        ("withdraw\"\nlasts = \"1s\"", FaultKind::Withdraw),
        ("remove\"\nwho = \"nodes\"", FaultKind::Remove),
        ("deal\"", FaultKind::Deal),
        ("propose\"\nlasts = \"1m\"", FaultKind::Propose),
    ];
    for (written, trouble) in rows {
        assert_eq!(fault(&format!("kind = \"{written}\nat = \"1m\"")).trouble, trouble, "{written}");
    }
}

#[test]
fn schedule_and_target_of_a_fault_are_parsed() {
    let crash = |fields: &str| fault(&format!("kind = \"crash\"\nlasts = \"1s..2s\"\n{fields}"));
    assert_eq!(crash("at = \"1m\"").when, Schedule::At(Span::secs(60)));
    let pauses = Range { least: Span::secs(5), most: Span::secs(9) };
    assert_eq!(crash("every = \"5s..9s\"").when, Schedule::Every(pauses));
    assert_eq!(crash("rolling = \"5s..9s\"").when, Schedule::Rolling(Span::ZERO, pauses));
    assert_eq!(crash("at = \"1m\"\nrolling = \"5s..9s\"").when, Schedule::Rolling(Span::secs(60), pauses));
    for (word, who) in [
        ("anybody", FaultTarget::Anybody),
        ("nodes", FaultTarget::Nodes),
        ("supernodes", FaultTarget::Supernodes),
        ("a", FaultTarget::Domain("a".to_owned())),
        ("a/s1", FaultTarget::Node("a/s1".to_owned())),
    ] {
        assert_eq!(crash(&format!("at = \"1m\"\nwho = \"{word}\"")).who, who);
    }
    assert_eq!((crash("at = \"1m\"").count, crash("at = \"1m\"\ncount = \"all\"").count), (1, 4));
}

#[test]
fn ranges_are_parsed_from_strings_and_numbers() {
    let load = |cpu: &str| {
        let text = format!(
            "[[load]]\nper-second = 1\ncpu = {cpu}\nmemory = \"64Mi\"\nreplicas = 2\nterm = \"1m\"\nlives = \"1m..2m\""
        );
        with(&text).map(|scenario| scenario.load[0].clone())
    };
    assert_eq!(load("0.5").unwrap().cpu, Range::just(Quantity::millis(500)));
    assert_eq!(load("2").unwrap().cpu, Range::just(Quantity::units(2)));
    let range = Range { least: Quantity::millis(200), most: Quantity::units(1) };
    assert_eq!(load("\"200m..1\"").unwrap().cpu, range);
    assert_eq!(load("1").unwrap().replicas, Range::just(2));
    assert_eq!(
        load("\"1..200m\"").unwrap_err(),
        "line 8, load[0].cpu: the range '1..200m' must begin with the lower value"
    );
}

#[test]
fn errors_name_line_and_key() {
    let load = "[[load]]\nper-second = 1\ncpu = \"1\"\nmemory = \"64Mi\"\nterm = \"1m\"\nlives = \"1m\"\n";
    let crash = "[[faults]]\nkind = \"crash\"\nlasts = \"1s\"\n";
    let rows = [
        ("quite = \"1m\"".to_owned(), "line 6, domains[0]: unknown key 'quite': expected one of name, count"),
        ("supernode = 1".to_owned(), "line 6, domains[0]: unknown key 'supernode': did you mean 'supernodes'?"),
        (
            "[settings.contract]\nleese = \"6s\"".to_owned(),
            "line 7, settings.contract: unknown key 'leese': did you mean 'lease'?",
        ),
        ("[settings.contract]\nlease = 6".to_owned(), "line 7, settings.contract.lease: "),
        ("[link]".to_owned(), "line 6: unknown key 'link': did you mean 'links'?"),
        (
            format!("{load}pattern = \"stedy\""),
            "line 12, load[0].pattern: unknown word 'stedy': did you mean 'steady'?",
        ),
        (format!("{load}from = \"b\""), "line 12, load[0].from: unknown domain 'b': did you mean 'a'?"),
        (load.replace("\"64Mi\"", "0"), "line 9, load[0].memory: 0 is below the minimum of 1m"),
        (
            load.replace("second = 1\n", "second = 1e9\n"),
            "line 7, load[0].per-second: 1000000000 intents per second exceed the maximum of 100000",
        ),
        (
            load.replace("second = 1\n", "second = nan\n"),
            "line 7, load[0].per-second: NaN is not a valid rate: use a number that is 0 or greater",
        ),
        (
            load.replace("second = 1\n", "second = 90000\n"),
            "line 6, load: the run would submit up to 54000000 intents, but the maximum is 5000000: ",
        ),
        (
            "offering = 1.5".to_owned(),
            "line 6, domains[0].offering: 1.5 is out of range: use a fraction between 0 and 1",
        ),
        ("count = 2000".to_owned(), "line 3, domains: 2000 exceeds the maximum of 1000"),
        (
            "count = 4294967295\nsupernodes = 4294967295".to_owned(),
            "line 3, domains: 4294967295 exceeds the maximum of 1000",
        ),
        ("supernodes = 200000".to_owned(), "line 3, domains: 200003 exceeds the maximum of 200000"),
        (
            "[[domains]]\nname = \"a\"\nnodes = 1".to_owned(),
            "line 7, domains[1].name: another domain already has the name 'a'",
        ),
        ("[[domains]]\nname = \"Nodes\"\nnodes = 1".to_owned(), "line 7, domains[1].name: invalid name 'Nodes': "),
        (
            "[[faults]]\nkind = \"chrash\"\nat = \"1m\"".to_owned(),
            "line 7, faults[0].kind: unknown word 'chrash': did you mean 'crash'?",
        ),
        (
            "[[faults]]\nkind = \"crash\"\nat = \"1m\"".to_owned(),
            "line 7, faults[0].kind: 'crash' requires 'lasts', which is missing",
        ),
        (crash.to_owned(), "line 7, faults[0].kind: the fault has no start time: add 'at', 'every' or 'rolling'"),
        (format!("{crash}at = \"1m\"\npercent = 1"), "line 10, faults[0].percent: 'crash' does not support 'percent'"),
        (format!("{crash}at = \"1m\"\nevery = \"1m\""), "line 10, faults[0].every: cannot be combined with 'at'"),
        (
            format!("{crash}at = \"1h\""),
            "line 9, faults[0].at: 1h is too late: choose a time before the run ends at 10m",
        ),
        (format!("{crash}every = \"0s\""), "line 9, faults[0].every: 0s is below the minimum of 1ms"),
        (
            format!("{crash}every = \"1ms\"\ncount = 400"),
            "line 10, faults[0].count: 400 exceeds 4, the number of nodes",
        ),
        (format!("{crash}at = \"1m\"\nwho = \"a/9\""), "line 10, faults[0].who: unknown node 'a/9'; "),
        (
            format!("{crash}at = \"1m\"\nwho = \"catalogues\""),
            "line 10, faults[0].who: the scenario has no nodes of this kind: ",
        ),
        (format!("{crash}at = \"1m\"\ncount = \"some\""), "line 10, faults[0].count: expected a number or \"all\""),
        (
            crash.replace("crash", "partition") + "at = \"1m\"",
            "line 6, faults[0].who: this fault cuts off whole domains",
        ),
        (
            "[[faults]]\nkind = \"remove\"\nat = \"1m\"\nwho = \"a/s1\"".to_owned(),
            "line 9, faults[0].who: all the selected nodes are issuers (nodes that admit and remove members), \
             and an issuer cannot remove itself: select other nodes",
        ),
        ("[hold]\nrunning = 2".to_owned(), "line 7, hold.running: 2 is out of range: use a fraction between 0 and 1"),
        ("name = \"b\"".to_owned(), "line 6: duplicate key"),
    ];
    let mut bad = Vec::new();
    for (extra, expected) in rows {
        let error = with(&extra).unwrap_err();
        if !error.starts_with(expected) {
            bad.push(format!("{extra}\n{error}\n{expected}\n"));
        }
        assert!(!error.contains('\n'), "{error}");
    }
    assert!(bad.is_empty(), "{}", bad.join("\n"));
    assert!(read("length = \"1m\"").unwrap_err().contains("domains"));
    let undescribed = SMALL.replace("# A story.", "");
    assert_eq!(read(&undescribed).unwrap().about, "test", "without a comment, it is described by its name");
}

/// Parses a text, and plans the scenario if it is valid; this must not panic.
fn survives(text: &str) {
    if let Ok(scenario) = Scenario::read("any", text) {
        let _ = Plan::new(&scenario, 1, &Trim { nodes: Some(9), ..Trim::default() });
    }
}

proptest! {
    #[test]
    fn any_text_parses_or_gives_a_single_line_error(text in "\\PC{0,200}") {
        if let Err(error) = Scenario::read("any", &text) {
            prop_assert!(!error.to_string().contains('\n'));
        }
    }

    #[test]
    fn damaged_file_gives_a_single_line_error(
        which in 0..100usize, at in 0..4000usize, cut in 0..12usize,
        with in prop_oneof![
            Just(String::new()), "[\"\\[\\]=.0-9a-z\n-]{0,8}", Just("99999999999".to_owned()), Just("nan".to_owned()),
            Just("-1".to_owned()), Just("\"1ms\"".to_owned()), Just("\"30d\"".to_owned()), Just("1e300".to_owned()),
        ],
    ) {
        let names: Vec<_> = shipped::names().collect();
        let text = shipped::text(names[which % names.len()]).unwrap();
        let at = at % text.len();
        let begin = text.floor_char_boundary(at);
        let end = text.floor_char_boundary((at + cut).min(text.len()));
        let text = [&text[..begin], &with, &text[end..]].concat();
        if let Err(error) = Scenario::read("any", &text) {
            prop_assert!(!error.to_string().contains('\n'), "{error}");
        }
    }

    #[test]
    fn changed_values_never_panic(
        which in 0..100usize, line in 0..200usize,
        value in prop_oneof![
            (0..400_000u64).prop_map(|number| number.to_string()),
            "(0|1|7|30|1000)(ms|s|m|h|d)(\\.\\.(1|5|30)(s|m|h|d))?".prop_map(|text| format!("\"{text}\"")),
            "(0|1|7|1000|18446744073709551615)(m|Mi|Gi|Ei)?".prop_map(|text| format!("\"{text}\"")),
            (0.0..2.0f64).prop_map(|number| number.to_string()),
            Just("nan".to_owned()), Just("inf".to_owned()), Just("1e300".to_owned()), Just("\"all\"".to_owned()),
        ],
    ) {
        let names: Vec<_> = shipped::names().filter(|name| *name != "ten-thousand-nodes").collect();
        let text = shipped::text(names[which % names.len()]).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        let changed: Vec<String> = lines.iter().enumerate().map(|(at, text)| match text.split_once(" = ") {
            Some((key, _)) if at == line % lines.len() => format!("{key} = {value}"),
            _ => (*text).to_owned(),
        }).collect();
        survives(&changed.join("\n"));
    }
}
