//! One side of a sync changes a semantic memory while a purge on the other side replaces it.

use super::derivation::{add_episodes, semantic};
use crate::db::Db;
use crate::rig;
use crate::sync::device;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_does_not_replace_what_a_user_has_set_on_the_hub() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    add_episodes(&hub, "s", "tea");
    hub.run("consolidate s");
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s\n forget s b --purge");
    hub.run("forget s b --purge");
    let id = semantic(&hub, "s").0;
    hub.run(&format!(
        "associate s a {id} --relation instance_of --confidence 0.5 --replace"
    ));
    laptop.run("sync all s");
    for side in [&hub, &laptop] {
        let evidence = |id| side.json(&format!("neighbors s {id}"))["edges"][0]["evidence"].take();
        assert_eq!(["a", "c"].map(evidence), [0.5, 1.0]);
    }
}
