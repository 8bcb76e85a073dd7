//! Commands that load data, with a key that may only write, and over a quota.

use std::process::Command;

use engram_client::{Outcome, types as v1};
use serde_json::Value;

use super::{OWN, ROOT_TOKEN, Tenants, key, memory};

/// The exit code, and the JSON of the answer or the error. `@` stands for the space.
fn run(tenants: &Tenants, secret: &str, command: &str) -> (Option<i32>, Value) {
    let output = Command::new(env!("CARGO_BIN_EXE_engram"))
        .args(command.replace('@', OWN).split(' '))
        .args([
            "--endpoint",
            tenants.address(0),
            "--deadline=60s",
            "-o",
            "json",
        ])
        .env("ENGRAM_TOKEN", secret)
        .current_dir(tenants.directory.path())
        .output()
        .expect("it runs");
    let text = [output.stdout, output.stderr].concat();
    let json = serde_json::from_slice(&text);
    let json = json.unwrap_or_else(|_| panic!("{command}: {}", String::from_utf8_lossy(&text)));
    (output.status.code(), json)
}

fn write_rows(tenants: &Tenants, rows: usize) {
    let ids = Vec::from_iter((0..rows).map(|it| format!("r{it}")));
    let text = format!("id,n\n{},1\n", ids.join(",1\n"));
    std::fs::write(tenants.directory.path().join("rows.csv"), text).expect("written");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_key_loads_into_a_space_that_exists() {
    let tenants = Tenants::start(1, &[]).await;
    let writer = key("app", v1::KeyRole::Write, &["team-a/*"]);
    let secret = tenants.secret(writer).await;
    write_rows(&tenants, 2);
    let exported = run(&tenants, ROOT_TOKEN, "export @ --output-dir out");
    assert_eq!(exported.0, Some(0));
    for (command, exit) in [
        ("import @ --create rows.csv", 0),
        // Its record is there already.
        ("import @ --create --from out", 1),
    ] {
        let (actual, json) = run(&tenants, &secret, command);
        assert_eq!(actual, Some(exit), "{command}: {json}");
    }
    let (_, refused) = run(&tenants, &secret, "import team-a/new --create rows.csv");
    assert_eq!(refused["error"]["code"], "ROLE_TOO_LOW");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_over_its_quota_is_refused_and_not_unknown() {
    let tenants = Tenants::start(1, &[]).await;
    let limit = async |memories| {
        let request = v1::SetQuotaRequest {
            space: OWN.into(),
            memories: Some(memories),
            bytes: None,
        };
        tenants.root.set_quota(request).await.expect("set");
    };
    limit(1).await;
    let mut importer = tenants.root.space(OWN).importer();
    let importing = async {
        for id in ["a", "b"] {
            importer.send(vec![memory(id, "")], Vec::new()).await?;
        }
        importer.finish().await
    };
    let error = importing.await.expect_err("refused");
    assert_eq!(
        (&*error.code, error.outcome),
        ("QUOTA_EXCEEDED", Outcome::NotApplied)
    );

    let batch = engram_core::limits::OPS_PER_COMMAND_MAX;
    write_rows(&tenants, 2 * batch);
    let (exit, json) = run(&tenants, ROOT_TOKEN, "import @ rows.csv");
    assert_eq!(exit, Some(4), "{json}");
    assert_eq!(json["error"]["outcome"], "not applied");

    limit(batch as u64 + 10).await;
    let (exit, json) = run(&tenants, ROOT_TOKEN, "import @ rows.csv");
    assert_eq!(exit, Some(4), "{json}");
    let error = &json["error"];
    assert!(
        error["code"] == "QUOTA_EXCEEDED" && error["outcome"].is_null(),
        "{json}"
    );
    let stored = format!("{batch} records were stored");
    assert!(error["message"].to_string().contains(&stored), "{json}");
}
