//! Finds the memory limit of this process on Linux.

use std::path::{Component, Path, PathBuf};

/// The smallest of the physical memory and the limits of this process's cgroup and its ancestors, in
/// bytes, under cgroup v1 and v2. `read` returns the text of a file. `None` if the system tells neither.
pub fn detect_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = |path: &str| read(Path::new(path)).unwrap_or_default();
    let (groups, mounts) = (text("/proc/self/cgroup"), text("/proc/self/mountinfo"));
    let mut limits: Vec<u64> = Vec::new();
    limits.extend(field(&text("/proc/meminfo"), "MemTotal:").map(|kib| kib.saturating_mul(1_024)));
    for mount in mounts.lines().filter_map(Mount::parse) {
        let Some(own) = mount.own_directory(&groups) else {
            continue;
        };
        for directory in own
            .ancestors()
            .take_while(|it| it.starts_with(&mount.point))
        {
            let file = |name: &str| read(&directory.join(name));
            // Without a limit, v2 says "max" and v1 a number near 2^63.
            let number = |name: &str| file(name)?.trim().parse::<u64>().ok();
            if mount.is_v2 {
                limits.extend(["memory.max", "memory.high"].into_iter().filter_map(number));
            } else {
                limits.extend(number("memory.limit_in_bytes"));
                // This one includes ancestors that a container cannot see.
                let stat = file("memory.stat").unwrap_or_default();
                limits.extend(field(&stat, "hierarchical_memory_limit"));
            }
        }
    }
    limits.into_iter().min()
}

/// The number after `name` in a file of `name number` lines.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// A mount of a cgroup hierarchy that may have the memory controller.
struct Mount {
    is_v2: bool,
    /// The cgroup that is mounted.
    root: PathBuf,
    point: PathBuf,
}

impl Mount {
    /// From a line of `mountinfo`.
    fn parse(line: &str) -> Option<Self> {
        let (mount, filesystem) = line.split_once(" - ")?;
        let mut filesystem = filesystem.split(' ');
        let is_v2 = match (filesystem.next()?, filesystem.nth(1)?) {
            ("cgroup2", _) => true,
            ("cgroup", options) if has_memory(options) => false,
            _ => return None,
        };
        let unescape = |path: &str| path.replace("\\040", " ").replace("\\134", "\\").into();
        let mut paths = mount.split(' ').skip(3).map(unescape);
        let (root, point) = (paths.next()?, paths.next()?);
        Some(Self { is_v2, root, point })
    }

    /// The directory of this process's cgroup, given the text of `/proc/self/cgroup`.
    fn own_directory(&self, groups: &str) -> Option<PathBuf> {
        let group = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            let matches = match self.is_v2 {
                true => controllers.is_empty(),
                false => has_memory(controllers),
            };
            matches.then_some(Path::new(path))
        })?;
        let below = group.strip_prefix(&self.root).ok();
        let below = below.filter(|path| !path.components().any(|it| it == Component::ParentDir));
        // In a container, the mount may be the process's own cgroup under another name.
        Some(self.point.join(below.unwrap_or(Path::new(""))))
    }
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PHYSICAL: u64 = 8 << 30;
    const V2: &str = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let process = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
            ("/proc/meminfo", "MemTotal:  8388608 kB\nMemFree: 1 kB\n"),
        ];
        detect_limit(|path| {
            let found = files
                .iter()
                .chain(&process)
                .find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn the_smallest_limit_of_nested_v2_groups_counts() {
        let files = [
            ("/cg/a/memory.max", "3000\n"),
            ("/cg/a/b/memory.max", "max\n"),
            ("/cg/a/b/c/memory.max", "5000\n"),
            ("/cg/other/memory.high", "1000\n"),
        ];
        assert_eq!(limit("0::/a/b/c\n", V2, &files), Some(3_000));
        assert_eq!(limit("0::/other\n", V2, &files), Some(1_000));
        assert_eq!(limit("0::/\n", V2, &files), Some(PHYSICAL));
        assert_eq!(
            limit("0::/\n", V2, &[("/cg/memory.max", "7000")]),
            Some(7_000)
        );
    }

    #[test]
    fn v1_is_read_on_hosts_and_in_containers() {
        let groups = "5:cpu:/x\n4:memory:/docker/id\n0::/\n";
        let mount = |root| format!("{V2}\n40 36 0:36 {root} /mem rw - cgroup cgroup rw,memory");
        let unlimited = ("/mem/memory.limit_in_bytes", "9223372036854771712\n");
        let own = ("/mem/docker/id/memory.limit_in_bytes", "4000\n");
        assert_eq!(limit(groups, &mount("/"), &[unlimited]), Some(PHYSICAL));
        assert_eq!(limit(groups, &mount("/"), &[unlimited, own]), Some(4_000));
        let inherited = (
            "/mem/memory.stat",
            "cache 1\nhierarchical_memory_limit 2000\n",
        );
        assert_eq!(
            limit(groups, &mount("/docker/id"), &[unlimited, inherited]),
            Some(2_000)
        );
    }

    #[test]
    fn other_systems_have_no_limit() {
        assert_eq!(detect_limit(|_| None), None);
    }
}
