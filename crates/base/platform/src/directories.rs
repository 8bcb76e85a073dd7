//! The user's directories, as the XDG Base Directory Specification names them. `None` for a user without a home.

use std::ffi::OsString;
use std::path::PathBuf;

#[must_use]
pub fn cache() -> Option<PathBuf> {
    choose(
        std::env::var_os("XDG_CACHE_HOME"),
        std::env::home_dir(),
        ".cache",
    )
}

#[must_use]
pub fn state() -> Option<PathBuf> {
    choose(
        std::env::var_os("XDG_STATE_HOME"),
        std::env::home_dir(),
        ".local/state",
    )
}

/// A relative path would lead into whatever repository the user is in.
fn choose(named: Option<OsString>, home: Option<PathBuf>, usual: &str) -> Option<PathBuf> {
    let candidates = [named.map(PathBuf::from), home.map(|it| it.join(usual))];
    candidates.into_iter().flatten().find(|it| it.is_absolute())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_absolute_path_counts() {
        let [named, home] = ["named", "home"].map(|it| std::path::absolute(it).unwrap());
        let with_home = |named: OsString| choose(Some(named), Some(home.clone()), "usual");
        assert_eq!(with_home(named.clone().into()), Some(named));
        assert_eq!(with_home("relative".into()), Some(home.join("usual")));
        assert_eq!(choose(None, Some("relative".into()), "usual"), None);
    }
}
