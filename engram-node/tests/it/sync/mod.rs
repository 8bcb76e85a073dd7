//! Device sync with real directories and processes.

mod commands;
#[macro_use]
mod faults;
mod random;

use std::fs;
use std::path::Path;

use crate::db::Db;
use crate::rig;

/// A new directory whose space of this name is registered with the cluster's.
pub fn device(hub: &Db, space: &str, options: &str) -> Db {
    let device = Db::local();
    device.run(&format!(
        "sync register {space} --endpoint {} {options}",
        hub.target.1
    ));
    device
}

/// Of a directory that no process holds.
pub fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("created");
    for entry in fs::read_dir(from).expect("readable") {
        let entry = entry.expect("an entry");
        match entry.path().is_dir() {
            true => copy_directory(&entry.path(), &to.join(entry.file_name())),
            false => drop(fs::copy(entry.path(), to.join(entry.file_name())).expect("copied")),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands() {
    let rig = rig::rig(1, 1, &[]).await;
    run_cases!(
        Db::of(&rig),
        commands::conflicts_wait_for_a_choice_or_follow_a_rule,
        commands::a_document_keeps_the_links_of_the_text_that_wins,
        commands::a_filter_keeps_a_part,
        commands::a_branch_syncs_by_itself,
        commands::a_purge_reaches_history_and_branches,
        commands::refusals_name_their_cause,
        commands::the_daemon_follows_both_sides,
    );
}
