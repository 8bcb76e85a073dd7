//! Structured logs: text or JSON on standard error.

use std::io::IsTerminal as _;

use engram_cluster::config::{Config, LogFormat};
use tracing_subscriber::EnvFilter;

/// Installs the process's log. A second call changes nothing.
pub fn install(config: &Config) {
    // The directives were checked with the configuration.
    let filter = EnvFilter::try_new(with_moved_targets(&config.log_level))
        .unwrap_or_else(|_| EnvFilter::new("info"));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    let installed = match config.log_format {
        LogFormat::Text => builder.with_target(false).try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
    drop(installed);
}

/// The crates that a node's events come from.
const CRATES: [&str; 4] = [
    "engram_api",
    "engram_cluster",
    "engram_query",
    "engram_server",
];

/// A directive for `engram_node` holds for all of them.
fn with_moved_targets(directives: &str) -> String {
    let mut all = vec![directives.to_owned()];
    for rest in directives
        .split(',')
        .filter_map(|it| it.trim().strip_prefix("engram_node"))
    {
        all.extend(CRATES.map(|name| format!("{name}{rest}")));
    }
    all.join(",")
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn a_directive_for_engram_node_reaches_the_crates_below_it() {
        let filter = EnvFilter::new(with_moved_targets("warn,engram_node::routing=debug"));
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter).finish();
        tracing::subscriber::with_default(subscriber, || {
            assert!(tracing::enabled!(target: "engram_cluster::routing::here", Level::DEBUG));
            assert!(!tracing::enabled!(target: "engram_cluster::consensus", Level::INFO));
        });
    }
}
