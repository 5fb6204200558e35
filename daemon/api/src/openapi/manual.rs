//! The reference of the API in `docs`, which comes from the OpenAPI document. `just reference` writes it again.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::Path};

use serde_json::Value;

use super::document;
use crate::calls;

/// Between these lines of `docs/reference/api.md` is the table of calls.
const BORDERS: [&str; 2] = ["<!-- `just reference` writes these tables -->\n", "<!-- end of these tables -->\n"];
/// The part of the API that `docs/reference/api.md` describes by hand.
const ELSEWHERE: &str = "Operators' interconnect";
const OBJECTS: &str = "# Objects of the API\n\n`just reference` writes this page from the daemon's types. `?` marks optional fields: in responses, they are \
                       `null` or left out.\nThe calls are in [api.md](api.md).\n";

#[test]
fn every_call_has_a_purpose_and_a_part_of_the_api() {
    for route in calls::all() {
        assert!(!route.text.is_empty() && !route.group.is_empty(), "{} {}", route.method, route.path);
    }
}

#[test]
fn callers_can_choose_parts_of_every_list() {
    let routes = calls::all();
    let document = document(&routes);
    for route in routes.iter().filter(|route| route.method == "GET") {
        let schema =
            &document["paths"][&route.path]["get"]["responses"]["200"]["content"]["application/json"]["schema"];
        assert_eq!(schema["type"] == "array", route.rows.is_some(), "{}", route.path);
    }
}

#[test]
fn the_reference_in_docs_is_that_of_the_routes() {
    let document = document(&calls::all());
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    let api = fs::read_to_string(docs.join("api.md")).unwrap();
    let (before, rest) = api.split_once(BORDERS[0]).unwrap();
    let (_, after) = rest.split_once(BORDERS[1]).unwrap();
    let pages = [
        ("api.md", [before, BORDERS[0], &calls(&document), BORDERS[1], after].concat()),
        ("api-objects.md", OBJECTS.to_owned() + &objects(&document)),
    ];
    for (name, wanted) in pages {
        if std::env::var_os("TOMBOLO_WRITE_DOCS").is_some() {
            fs::write(docs.join(name), &wanted).unwrap();
        }
        let found = fs::read_to_string(docs.join(name)).unwrap_or_default();
        assert!(found == wanted, "docs/reference/{name} differs from the routes: run `just reference`");
    }
}

/// Returns a table of calls for each part of the API.
fn calls(document: &Value) -> String {
    let mut groups = Vec::<(String, String)>::new();
    // The document sorts by path; the routes have the order of their importance.
    for route in calls::all().into_iter().filter(|route| route.group != ELSEWHERE) {
        let operation = &document["paths"][&route.path][route.method.as_str().to_lowercase()];
        let query = operation["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] == "query");
        // All lists have the same ones, which the text explains.
        let of_lists = ["state", "after", "limit"];
        let names: Vec<_> = query.filter_map(|it| it["name"].as_str()).collect();
        let query = if names.len() == 3 && names.iter().all(|name| of_lists.contains(name)) {
            String::new()
        } else {
            names.iter().map(|name| format!("{}{name}=", if *name == names[0] { "?" } else { "&" })).collect()
        };
        let (body, response) = (content(&operation["requestBody"]), content(&operation["responses"]["200"]));
        let scope = route.scope.map_or_else(String::new, |scope| scope.to_string());
        let row =
            format!("| `{} {}{query}` | {} | {body} | {response} | {scope} |\n", route.method, route.path, route.text);
        match groups.iter_mut().find(|(group, _)| group == route.group) {
            Some((_, rows)) => rows.push_str(&row),
            None => groups.push((route.group.to_owned(), row)),
        }
    }
    let tables = groups.iter().map(|(group, rows)| {
        format!("\n### {group}\n| call | purpose | body | response | scope |\n|---|---|---|---|---|\n{rows}")
    });
    tables.collect::<String>() + "\n"
}

/// Returns the type of a body.
fn content(body: &Value) -> String {
    let Some((media, content)) = body["content"].as_object().and_then(|contents| contents.iter().next()) else {
        return String::new();
    };
    match &**media {
        "application/json" => kind(&content["schema"], "api-objects.md").0,
        "application/octet-stream" => "bytes".to_owned(),
        "application/yaml" => "YAML or JSON".to_owned(),
        _ => "text".to_owned(),
    }
}

/// Returns a table of fields for each object.
fn objects(document: &Value) -> String {
    let schemas: BTreeMap<&String, &Value> = document["components"]["schemas"].as_object().unwrap().iter().collect();
    let mut text = String::new();
    for (name, schema) in schemas.into_iter().filter(|(name, _)| *name != "InterconnectBody") {
        write!(text, "\n## {name}\n{}\n", sentence(schema)).unwrap();
        let variants = schema["anyOf"].as_array().or_else(|| schema["oneOf"].as_array());
        for variant in variants.map_or_else(|| vec![schema], |variants| variants.iter().collect()) {
            text.push_str(&fields(variant));
        }
    }
    text
}

/// Returns the table of an object's fields.
fn fields(schema: &Value) -> String {
    let is_needed = |name: &str| schema["required"].as_array().into_iter().flatten().any(|needed| needed == name);
    let fields = schema["properties"].as_object().into_iter().flatten();
    let rows = fields.filter(|(_, field)| field["deprecated"] != true).map(|(name, field)| {
        let (kind, is_nullable) = kind(field, "");
        let mark = if is_nullable || !is_needed(name) { "?" } else { "" };
        format!("| `{name}`{mark} | {kind} | {} |\n", sentence(field))
    });
    let rows: String = rows.collect();
    let about = if schema["title"].is_null() && schema["$ref"].is_null() { String::new() } else { kind(schema, "").0 };
    match rows.is_empty() {
        true if about.is_empty() => String::new(),
        true => format!("\n{about}\n"),
        false => format!("\n| field | type | meaning |\n|---|---|---|\n{rows}"),
    }
}

/// Returns a description as one line.
fn sentence(schema: &Value) -> String {
    schema["description"].as_str().unwrap_or_default().replace('\n', " ").replace('|', "\\|")
}

/// Returns the name of a type, with a link to `page`, and whether it can be `null`.
fn kind(schema: &Value, page: &str) -> (String, bool) {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        return (format!("[{name}]({page}#{})", name.to_lowercase()), false);
    }
    if let Some(variants) = schema["anyOf"].as_array().or_else(|| schema["oneOf"].as_array()) {
        let is_null = |variant: &&Value| variant["type"] == "null";
        let kinds: Vec<_> = variants.iter().filter(|it| !is_null(it)).map(|variant| kind(variant, page).0).collect();
        return (kinds.join(" or "), variants.iter().any(|variant| is_null(&variant)));
    }
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().filter_map(Value::as_str).map(|value| format!("`{value}`")).collect();
        return (values.join(", "), false);
    }
    if let Some(value) = schema["const"].as_str() {
        return (format!("`{value}`"), false);
    }
    let types: Vec<_> = match &schema["type"] {
        Value::Array(types) => types.iter().filter_map(Value::as_str).collect(),
        kind => kind.as_str().into_iter().collect(),
    };
    let is_nullable = types.contains(&"null");
    let name = match types.iter().find(|kind| **kind != "null") {
        Some(&"array") => format!("list of {}", kind(&schema["items"], page).0),
        Some(&"object") if schema["additionalProperties"].is_object() => {
            format!("{} by name", kind(&schema["additionalProperties"], page).0)
        }
        Some(&"object") if schema["patternProperties"].is_object() => "string by id".to_owned(),
        Some(kind) => (*kind).to_owned(),
        None => "any".to_owned(),
    };
    (name, is_nullable)
}
