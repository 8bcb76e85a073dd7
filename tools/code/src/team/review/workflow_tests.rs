//! The last step of the workflow for GitHub, with a shell function in the place of `gh`.

use std::fs;
use std::process::Command;

use yaml_rust2::YamlLoader;

const WORKFLOW: &str = include_str!("../../../../../deploy/ci/github-code-review.yml");
/// Lists `$COMMENTS`, and prints the method, the path and the body of any other call.
const GH: &str = r#"gh() {
  if [ "$2" = --paginate ]; then printf %s "$COMMENTS"; else echo "$4 $5"; cat "${7#body=@}"; fi
}"#;

/// `comments` has a line for each: its id, author and body, with tabs between them.
fn comment(comments: &str) -> String {
    let workflow = YamlLoader::load_from_str(WORKFLOW).unwrap();
    let steps = workflow[0]["jobs"]["review"]["steps"].as_vec().unwrap();
    let script = steps.last().unwrap()["run"].as_str().unwrap();
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("review.md"), "The review").unwrap();
    let output = Command::new("bash")
        .args(["-eo", "pipefail", "-c", &format!("{GH}\n{script}")])
        .env("RUNNER_TEMP", directory.path())
        .envs([("GITHUB_REPOSITORY", "a/b"), ("NUMBER", "7")])
        .env("COMMENTS", comments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_workflow_edits_only_its_own_comment() {
    let foreign = "3\tgithub-actions[bot]\tCoverage: 80 %\n";
    let posted = comment(foreign);
    let (call, body) = posted.split_once('\n').unwrap();
    assert_eq!(call, "POST repos/a/b/issues/7/comments");
    assert!(body.ends_with("\nThe review"), "{body}");

    let listed = body.replace('\n', r"\n");
    let comments = format!("1\tgithub-actions[bot]\t{listed}\n2\tsomeone\t{listed}\n{foreign}");
    assert_eq!(
        comment(&comments),
        format!("PATCH repos/a/b/issues/comments/1\n{body}")
    );
}
