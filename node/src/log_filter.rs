//! Chooses which log lines are shown, by `TOMBOLO_LOG` or `-v`.

use tracing_subscriber::EnvFilter;

/// Names in a filter, each with the crates that it means. `daemon` also matches the crates `daemon-…`, by the start of their names.
const NAMES: [(&str, &[&str]); 2] =
    [("node", &["tombolo", "daemon", "ledger"]), ("runtime", &["driver", "wasm_driver", "containers", "kubernetes"])];

/// Returns the user's filter if it is valid. Otherwise returns one that shows `level` for our own crates, and warnings
/// of others.
pub fn log_filter(directives: Option<&str>, level: &str) -> EnvFilter {
    directives.and_then(|directives| EnvFilter::try_new(expand(directives)).ok()).unwrap_or_else(|| {
        // QUIC warns about address tokens that arrive out of order; it then validates the address again, so no action
        // is needed. It also warns about each address without a route, which is usual for IPv6.
        EnvFilter::new(expand(&format!(
            "warn,quinn_proto::bloom_token_log=error,quinn_udp=error,\
             node={level},transport={level},runtime={level},agent={level}"
        )))
    })
}

/// Replaces each directive for one of the names with one directive per crate.
fn expand(filter: &str) -> String {
    let expanded = filter.split(',').flat_map(|directive| {
        let named = NAMES.iter().find_map(|(name, crates)| {
            let rest = directive.strip_prefix(name)?;
            let is_whole = rest.is_empty() || rest.starts_with(['=', '[']);
            is_whole.then(|| crates.iter().map(|name| format!("{name}{rest}")).collect::<Vec<_>>())
        });
        named.unwrap_or_else(|| vec![directive.to_owned()])
    });
    expanded.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::expand;

    #[test]
    fn a_name_stands_for_each_of_its_crates() {
        assert_eq!(expand("node=debug"), "tombolo=debug,daemon=debug,ledger=debug");
        assert_eq!(expand("node[ask]=info"), "tombolo[ask]=info,daemon[ask]=info,ledger[ask]=info");
        assert_eq!(expand("node"), "tombolo,daemon,ledger");
        assert_eq!(expand("runtime=debug"), "driver=debug,wasm_driver=debug,containers=debug,kubernetes=debug");
    }

    #[test]
    fn all_other_directives_stay_as_they_are() {
        for filter in ["", "debug", "nodes=info", "daemon=trace,off", "agent=debug,,x::node=info"] {
            assert_eq!(expand(filter), filter);
        }
    }
}
