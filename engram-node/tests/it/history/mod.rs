//! History with real processes: past states, branches, merges, the change feed and purges.

mod branches;
mod consolidation;
#[macro_use]
mod diffs;
pub mod feed;
mod merges;
mod past;
mod purges;
mod refusals;
mod splits;
pub mod transfers;

use crate::db::{Db, column};
use crate::rig;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_on_three_nodes() {
    let rig = rig::rig(3, 3, &[]).await;
    run_cases!(
        Db::of(&rig),
        past::vectors_and_walks_answer_as_they_did,
        past::text_answers_as_it_did,
        merges::changes_combine,
        merges::conflicts_wait_for_a_choice,
        merges::revert_goes_back,
        diffs::a_diff_applies_repeatably,
        feed::a_filter_shows_what_enters_and_leaves,
        purges::by_id_and_by_filter,
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consolidation_on_three_nodes() {
    let rig = rig::rig(3, 3, &[]).await;
    run_cases!(
        Db::of(&rig),
        consolidation::users_stay_apart_and_search_names_the_episodes,
        consolidation::the_policy_spares_the_young_the_changed_and_the_associated,
        consolidation::a_purge_reaches_semantic_memories_and_their_branches,
        consolidation::a_schedule_runs_by_itself,
        consolidation::bad_requests_are_refused,
        consolidation::a_memory_fires_once_in_its_refractory_period,
    );
}

#[test]
fn the_commands_in_local_mode() {
    run_cases!(
        Db::local(),
        merges::revert_goes_back,
        feed::a_filter_shows_what_enters_and_leaves,
    );
}
