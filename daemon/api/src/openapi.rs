//! The description of the API as an OpenAPI 3.1 document. It comes from the routes and from the types of their handlers, so it can't
//! differ from them.

#[cfg(test)]
mod manual;

use schemars::{generate::SchemaSettings, transform::RecursiveTransform};
use serde_json::{Map, Value, json};

use super::{
    access::Route,
    operation::Operation,
    schema::{ApiError, volatile},
    tables::list::Part,
};

/// Where schemas with a name are.
const SCHEMAS: &str = "/components/schemas";

/// Returns the description of these routes.
pub(super) fn document(routes: &[Route]) -> Value {
    let generator = |settings: SchemaSettings| {
        let settings = settings.with(|settings| settings.definitions_path = SCHEMAS.into());
        settings.with_transform(RecursiveTransform(volatile::unmark)).into_generator()
    };
    let mut requests = generator(SchemaSettings::draft2020_12().for_deserialize());
    let mut responses = generator(SchemaSettings::draft2020_12().for_serialize());
    let problem = responses.subschema_for::<ApiError>();
    let mut paths = Map::new();
    for route in routes {
        let mut operation = Operation {
            requests: &mut requests,
            responses: &mut responses,
            path: None,
            query: vec![],
            body: None,
            is_body_optional: false,
            response: None,
        };
        (route.describe)(&mut operation);
        let described = operation.described(route);
        let path = paths.entry(route.path.clone()).or_insert_with(|| json!({}));
        path[route.method.to_ascii_lowercase()] = described;
    }
    let mut schemas = responses.take_definitions(true);
    schemas.extend(requests.take_definitions(true));
    let token = "The token in `api.token`, or one that `tombolo token create` has made. `security` names the scope that each call needs.";
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Tombolo",
            "description": "The local API of a node.",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": env!("CARGO_PKG_LICENSE"), "identifier": env!("CARGO_PKG_LICENSE") },
        },
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer", "description": token } },
            "responses": {
                "Problem": {
                    "description": "An error, as a problem document (RFC 9457)",
                    "content": { "application/problem+json": { "schema": problem } },
                },
            },
        },
    })
}

impl Operation<'_> {
    /// Returns the operation as the document has it.
    fn described(mut self, route: &Route) -> Value {
        if let Some(rows) = route.rows {
            self.add_query::<Part>();
            if let Some((_, after, _)) = self.query.iter_mut().find(|(name, ..)| name == "after") {
                after["description"] =
                    json!(format!("Returns only the rows that follow the row whose `{}` has this value.", rows.key));
            }
            // `limit=0` leaves nothing of a list.
            self.response.iter_mut().for_each(|(_, schema)| drop(schema.remove("minItems")));
        }
        let inside = route.path.split('/').filter_map(|part| part.strip_circumfix('{', '}'));
        let path = self.path.unwrap_or_default();
        let parameters = inside.enumerate().map(|(at, name)| {
            // A handler takes several parameters as a tuple.
            let mut schema = path.get("prefixItems").and_then(|all| all.get(at)).unwrap_or(path.as_value()).clone();
            if schema["type"] == "string" {
                schema["minLength"] = json!(1);
            }
            json!({ "name": name, "in": "path", "required": true, "schema": schema })
        });
        let query = self.query.into_iter().map(|(name, mut schema, is_needed)| {
            let text = schema.as_object_mut().and_then(|schema| schema.remove("description"));
            json!({ "name": name, "in": "query", "required": is_needed, "description": text, "schema": schema })
        });
        let mut parameters: Vec<_> = parameters.chain(query).collect();
        for parameter in &mut parameters {
            parameter.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| !value.is_null()));
        }
        let mut response = json!({ "description": "The response" });
        if let Some((kind, schema)) = self.response {
            response["content"] = json!({ kind: { "schema": schema } });
        }
        let mut operation = json!({
            "operationId": operation_id(route),
            "tags": [route.group],
            "summary": route.text,
            "parameters": parameters,
            "responses": { "200": response, "default": { "$ref": "#/components/responses/Problem" } },
            "security": route.scope.map_or_else(|| json!([]), |scope| json!([{ "token": [scope] }])),
        });
        if let Some((kind, schema)) = self.body {
            let is_required = !self.is_body_optional;
            operation["requestBody"] = json!({ "required": is_required, "content": { kind: { "schema": schema } } });
        }
        operation
    }
}

/// Returns a name for programs, such as `getV1ContractsId`.
fn operation_id(route: &Route) -> String {
    let mut id = route.method.to_ascii_lowercase();
    for word in route.path.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty()) {
        let (first, rest) = word.split_at(1);
        id.extend([first.to_ascii_uppercase().as_str(), rest]);
    }
    id
}
