//! Determines the kind of a module from its bytes, without compiling it.

use wasmparser::{Encoding, Parser, Payload};

/// How a component runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Serves HTTP requests until stopped: exports `wasi:http/incoming-handler`.
    Service,
    /// Runs to its end: exports `wasi:cli/run`.
    Command,
}

/// Why a file can't run; each variant displays as one sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotAComponent {
    /// The file doesn't start like a WebAssembly file.
    #[error("this is not a WebAssembly file")]
    NotWebAssembly,
    /// The file is damaged, or uses features that the parser doesn't support.
    #[error("cannot parse the WebAssembly file: {0}")]
    Damaged(String),
    /// The file is a core module, not a component.
    #[error("this is a core WebAssembly module, not a component; convert it with `wasm-tools component new`")]
    CoreModule,
    /// The component exports no entry point that this driver supports.
    #[error("this component exports neither wasi:http/incoming-handler nor wasi:cli/run of WASI 0.2")]
    NoEntryPoint,
}

/// Interfaces that make a component runnable, and its kind. If it exports both, the first one decides.
const ENTRY_POINTS: [(&str, Kind); 2] =
    [("wasi:http/incoming-handler@0.2.", Kind::Service), ("wasi:cli/run@0.2.", Kind::Command)];

/// Reads the outermost exports of a component, in time linear in the number of its sections.
pub fn inspect(bytes: &[u8]) -> Result<Kind, NotAComponent> {
    if !bytes.starts_with(b"\0asm") {
        return Err(NotAComponent::NotWebAssembly);
    }
    let mut depth = 0_usize;
    let mut found = None;
    for payload in Parser::new(0).parse_all(bytes) {
        match payload.map_err(damaged)? {
            Payload::Version { encoding: Encoding::Module, .. } if depth == 0 => return Err(NotAComponent::CoreModule),
            Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => depth += 1,
            Payload::End(_) => depth = depth.saturating_sub(1),
            Payload::ComponentExportSection(exports) if depth == 0 => {
                for export in exports {
                    let name = export.map_err(damaged)?.name.name;
                    found = found.into_iter().chain(entry_point(name)).min();
                }
            }
            _ => {}
        }
    }
    found.map(|first| ENTRY_POINTS[first].1).ok_or(NotAComponent::NoEntryPoint)
}

/// Returns the kind of a component with these exports.
pub(crate) fn kind_of<'a>(exports: impl Iterator<Item = &'a str>) -> Option<Kind> {
    exports.filter_map(entry_point).min().map(|first| ENTRY_POINTS[first].1)
}

fn entry_point(export: &str) -> Option<usize> {
    ENTRY_POINTS.iter().position(|(interface, _)| export.starts_with(interface))
}

fn damaged(error: wasmparser::BinaryReaderError) -> NotAComponent {
    NotAComponent::Damaged(error.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn check(bytes: &[u8], expected: Result<Kind, &str>) {
        assert_eq!(inspect(bytes).map_err(|error| error.to_string()), expected.map_err(String::from));
    }

    #[test]
    fn invalid_modules_have_one_sentence_errors() {
        let core = "this is a core WebAssembly module, not a component; convert it with `wasm-tools component new`";
        let none = "this component exports neither wasi:http/incoming-handler nor wasi:cli/run of WASI 0.2";
        check(b"", Err("this is not a WebAssembly file"));
        check(b"#!/bin/sh\n", Err("this is not a WebAssembly file"));
        check(&wat::parse_str("(module)").unwrap(), Err(core));
        check(&wat::parse_str("(component)").unwrap(), Err(none));
        check(&wat::parse_str("(component (core module))").unwrap(), Err(none));
        let nested = r#"(component (component (instance $i) (export "wasi:cli/run@0.2.0" (instance $i))))"#;
        check(&wat::parse_str(nested).unwrap(), Err(none));
        let next = r#"(component (instance $i) (export "wasi:cli/run@0.3.0" (instance $i)))"#;
        check(&wat::parse_str(next).unwrap(), Err(none));
    }

    #[test]
    fn a_truncated_component_is_damaged_and_not_a_panic() {
        let whole = include_bytes!("../../../examples/hello.wasm");
        for length in (4..whole.len()).step_by(997) {
            assert!(matches!(inspect(&whole[..length]), Err(NotAComponent::Damaged(_))), "{length}");
        }
    }

    #[test]
    fn the_examples_are_a_service_and_a_command() {
        check(include_bytes!("../../../examples/hello.wasm"), Ok(Kind::Service));
        check(include_bytes!("../../../examples/batch.wasm"), Ok(Kind::Command));
    }

    #[test]
    fn a_component_with_both_entry_points_is_a_service() {
        let both = r#"(component (instance $i)
            (export "wasi:cli/run@0.2.0" (instance $i)) (export "wasi:http/incoming-handler@0.2.3" (instance $i)))"#;
        check(&wat::parse_str(both).unwrap(), Ok(Kind::Service));
    }
}
