//! One set of cases for every way to reach Engram: local mode, a cluster over gRPC, and HTTP/JSON.
//!
//! Cases speak the JSON of the HTTP API. `grpc` translates that into calls of the Rust client.

mod door;
mod expiry;
mod filters;
mod grpc;
mod history;
mod http;
mod listing;
mod memories;
mod reembed;
mod refusals;
mod tenancy;
mod text;

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use futures::future::join_all;

use self::door::{Door, Space, Transport};
use crate::rig;

/// Runs the cases side by side, each in a space of its name, and reports all that fail.
macro_rules! run_cases {
    ($door:expr, $($module:ident::$case:ident),* $(,)?) => {{
        let cases = [$(async {
            let name = stringify!($case);
            let case = $module::$case(Space::new($door, name));
            AssertUnwindSafe(case).catch_unwind().await.err().map(|_| name)
        }.boxed_local()),*];
        let failed: Vec<&str> = join_all(cases).await.into_iter().flatten().collect();
        assert!(failed.is_empty(), "failed cases: {failed:?}");
    }};
}

async fn conforms(door: &Door) {
    run_cases!(
        door,
        memories::compare_and_set,
        memories::exact_properties,
        memories::update_keeps_the_rest,
        memories::updates_in_a_batch,
        memories::space_without_dimension,
        filters::every_read_filters_alike,
        filters::forget_by_filter,
        expiry::hidden_then_swept,
        history::tag_branch_merge_revert,
        history::diff_ignores_named_properties,
        history::watch_resumes_from_a_cursor,
        reembed::refused_change_keeps_the_vectors,
        refusals::bad_input_changes_nothing,
        text::add_search_context,
        text::contents_in_pages,
        text::keywords_for_an_existing_space,
    );
    // By itself: on a cluster it moves replicas, which other spaces share.
    run_cases!(door, listing::stable_pages);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_mode() {
    let directory = tempfile::tempdir().expect("a directory");
    let local = engram_node::open(directory.path()).await.expect("it opens");
    let door = Door {
        transport: Transport::Grpc(local.with_deadline(rig::LIMIT)),
        partitions: 1,
        replicas: 1,
    };
    conforms(&door).await;
    local.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes() {
    let rig = rig::rig(3, 3, &[]).await;
    let door = Door {
        transport: Transport::Grpc(rig.client.with_deadline(rig::LIMIT)),
        partitions: 3,
        // Leaves a node to move to.
        replicas: 2,
    };
    conforms(&door).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_json() {
    let rig = rig::rig(1, 1, &[]).await;
    let door = Door {
        transport: Transport::Http(rig.cluster.endpoints().remove(0)),
        partitions: 2,
        replicas: 1,
    };
    conforms(&door).await;
}
