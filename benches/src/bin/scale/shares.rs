//! Gives each node the same share of a core, with a cgroup of its own. Linux only.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const PERIOD_MICROS: f64 = 25_000.0;

/// The shares hold until this is dropped.
pub struct Shares {
    parent: PathBuf,
    groups: Vec<(PathBuf, u32)>,
}

impl Shares {
    /// Fails where this process may not make cgroups with the `cpu` controller below its own.
    pub fn give(processes: &[u32], share: f64) -> io::Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup")?;
        let path_of = |controller: &str| {
            own.lines().find_map(|line| {
                let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
                let has_it = controllers.split(',').any(|it| it == controller);
                has_it.then(|| path.trim_start_matches('/'))
            })
        };
        let quota = (share * PERIOD_MICROS).round();
        let (parent, settings) = match path_of("cpu") {
            Some(path) => (
                Path::new("/sys/fs/cgroup/cpu").join(path),
                vec![
                    ("cpu.cfs_period_us", PERIOD_MICROS.to_string()),
                    ("cpu.cfs_quota_us", quota.to_string()),
                ],
            ),
            None => (
                Path::new("/sys/fs/cgroup").join(path_of("").unwrap_or_default()),
                vec![("cpu.max", format!("{quota} {PERIOD_MICROS}"))],
            ),
        };
        let groups = Vec::new();
        let mut shares = Self { parent, groups };
        for process in processes {
            let group = shares.parent.join(format!("engram-bench-{process}"));
            fs::create_dir(&group)?;
            shares.groups.push((group.clone(), *process));
            for (name, value) in &settings {
                fs::write(group.join(name), value)?;
            }
            enter(&group, *process)?;
        }
        Ok(shares)
    }
}

fn enter(group: &Path, process: u32) -> io::Result<()> {
    fs::write(group.join("cgroup.procs"), process.to_string())
}

impl Drop for Shares {
    fn drop(&mut self) {
        for (group, process) in &self.groups {
            drop(enter(&self.parent, *process));
            drop(fs::remove_dir(group));
        }
    }
}
