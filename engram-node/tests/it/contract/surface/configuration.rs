//! The keys of the configuration file, as its parser lists them when it refuses an unknown one.

use std::collections::BTreeSet;

use engram_cluster::config::StartArgs;

/// All keys; those in a table as `table.key`.
pub fn keys() -> BTreeSet<String> {
    keys_below("").expect("the file refuses unknown keys and lists the known ones")
}

/// `None` if `prefix` is not a table.
fn keys_below(prefix: &str) -> Option<BTreeSet<String>> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), format!("{prefix}no_such_key = 1")).expect("written");
    let args = StartArgs {
        config: Some(file.path().to_owned()),
        ..StartArgs::default()
    };
    let error = args.resolve().err()?.to_string();
    let (_, known) = error.split_once("unknown field `no_such_key`")?;
    let mut keys = BTreeSet::new();
    for name in known.lines().next()?.split('`').skip(1).step_by(2) {
        let key = format!("{prefix}{name}");
        keys.extend(keys_below(&format!("{key}.")).unwrap_or_else(|| BTreeSet::from([key])));
    }
    Some(keys)
}
