//! Paths relative to the root of a project, separated by `/`. The root is the empty path.

pub(super) fn directory(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The directories that contain `path`, innermost first and ending with the root.
pub(super) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory(path)), |at| {
        (!at.is_empty()).then(|| directory(at))
    })
}

/// Resolves `.` and `..`. Returns `None` for a path that leaves the root.
pub(super) fn join(directory: &str, relative: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in directory.split('/').chain(relative.split('/')) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

/// The rest of `path`, if it is `directory` or lies below it.
pub(super) fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    match path.strip_prefix(directory)? {
        rest if directory.is_empty() || rest.is_empty() => Some(rest),
        rest => rest.strip_prefix('/'),
    }
}

/// Whether a glob with `*`, `?` and `**` matches the whole of `path`.
pub(super) fn matches(glob: &str, path: &str) -> bool {
    let name_matches = |glob: &&str, name: &&str| {
        let fits = |wanted: &u8, byte: &u8| wanted == byte || *wanted == b'?';
        wildcard(glob.as_bytes(), name.as_bytes(), &b'*', fits)
    };
    let [glob, path] = [glob, path].map(|it| Vec::from_iter(it.split('/')));
    wildcard(&glob, &path, &"**", name_matches)
}

/// Only the last star is ever tried again, so the cost is at most the product of the lengths.
fn wildcard<T: PartialEq>(
    glob: &[T],
    items: &[T],
    star: &T,
    fits: impl Fn(&T, &T) -> bool,
) -> bool {
    let (mut next, mut at, mut retry) = (0, 0, None);
    while at < items.len() {
        match (glob.get(next), retry) {
            (Some(part), _) if part == star => {
                next += 1;
                retry = Some((next, at + 1));
            }
            (Some(part), _) if fits(part, &items[at]) => (next, at) = (next + 1, at + 1),
            (_, Some(again)) => {
                (next, at) = again;
                retry = Some((next, at + 1));
            }
            (_, None) => return false,
        }
    }
    glob[next..].iter().all(|part| part == star)
}
