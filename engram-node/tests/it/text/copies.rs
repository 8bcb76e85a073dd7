//! Backups and exports of a space with an embedder.

use crate::text::provider::Provider;
use crate::text::{PLACES, Project, QUESTION, counts, scores};

#[test]
fn a_restored_and_an_imported_space_answer_like_the_original() {
    let project = Project::new();
    let _provider = Provider::start(&project);
    project.json(&["add", "s", PLACES, "--embedder", "mock"]);
    project.json(&["backup", "create", "backups"]);
    project.json(&[
        "restore",
        "backups",
        "--space",
        "s",
        "--as",
        "restored",
        "--partitions",
        "3",
    ]);
    project.json(&["export", "s", "--output-dir", "export"]);
    project.json(&["import", "imported", "--create", "--from", "export"]);

    let original = scores(&project.hits("s", QUESTION, &[]));
    assert_eq!(original.len(), 10);
    for copy in ["restored", "imported"] {
        let space = project.json(&["space", "describe", copy])["space"].take();
        assert!(
            space["embedder"] == "mock" && space["keywords"] == true,
            "{space}"
        );
        assert_eq!(
            scores(&project.hits(copy, QUESTION, &[])),
            original,
            "{copy}"
        );
        assert_eq!(
            counts(&project.json(&["add", copy, PLACES])),
            [0, 30, 0, 0],
            "{copy}"
        );
        assert_eq!(project.json(&["verify", copy, "--deep"])["equal"], true);
    }
}
