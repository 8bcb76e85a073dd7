//! Which notices follow from a series of checks, and how they are delivered.

use super::message::{Notice, quote};
use super::*;
use crate::team::{BranchConflict, Resolution, Trust, Unchecked};

const KINDS: [&str; 2] = ["same_symbol", "route"];

/// A check of the branches `a` and `b`, with a conflict of each kind and path.
fn check(conflicts: &[(&str, &str)]) -> Check {
    let names = ["a", "b"].map(str::to_owned).to_vec();
    let mut check = Check::new(Trust::Trusted, "main".to_owned(), names.clone());
    let conflict =
        |(kind, path): &(&str, &str)| BranchConflict::example(kind, ("a", path), ("b", path));
    check.conflicts.extend(conflicts.iter().map(conflict));
    check.compared.insert(names, Vec::new());
    check
}

/// Records the notices of a check as sent, and returns them in short.
fn announce(ledger: &mut Ledger, notifier: &str, check: &Check) -> Vec<String> {
    let mut sent = Vec::new();
    for Update {
        mut entry, notices, ..
    } in ledger.updates(notifier, check, &KINDS.map(str::to_owned))
    {
        for notice in notices {
            entry.record(&notice);
            sent.push(match notice {
                Notice::Conflicts(fresh) => format!("new {}", fresh.len()),
                Notice::Resolved { gone, closed } => {
                    format!("gone {}{}", gone.len(), closed.unwrap_or_default())
                }
                other => format!("{other:?}"),
            });
        }
        ledger.entries.retain(|(it, _)| it.id() != entry.id());
        ledger.entries.push((entry, 1));
    }
    sent
}

#[test]
fn each_notifier_hears_once_of_a_conflict_and_once_of_its_end() {
    let mut ledger = Ledger::default();
    let mut first = check(&[("same_symbol", "x.py"), ("route", "y.py")]);
    first.escalated.insert("b".to_owned(), 2);
    assert_eq!(
        announce(&mut ledger, "chat", &first),
        ["new 2", "Escalated"]
    );
    first.conflicts[1].a.place = "y.py:99".to_owned();
    assert!(announce(&mut ledger, "chat", &first).is_empty());
    assert_eq!(announce(&mut ledger, "mail", &first).len(), 2);

    let mut second = check(&[("same_symbol", "x.py"), ("same_symbol", "z.py")]);
    assert_eq!(
        announce(&mut ledger, "chat", &second),
        ["gone 1", "new 1", "Cleared"]
    );
    second.conflicts[0].resolution = Some(Resolution {
        winner: None,
        reason: String::new(),
    });
    assert_eq!(announce(&mut ledger, "chat", &second), ["gone 1"]);

    let closed = Check::new(Trust::Trusted, "main".to_owned(), vec!["a".to_owned()]);
    assert_eq!(announce(&mut ledger, "chat", &closed), ["gone 1b"]);
    assert!(announce(&mut ledger, "chat", &closed).is_empty());
    assert_eq!(
        announce(&mut ledger, "chat", &first),
        ["new 2", "Escalated"]
    );
}

#[test]
fn what_a_check_could_not_see_is_not_resolved() {
    let mut ledger = Ledger::default();
    let mut seen = check(&[("route", "y.py"), ("rule of a newer file", "y.py")]);
    seen.escalated.insert("b".to_owned(), 2);
    announce(&mut ledger, "chat", &seen);

    let mut unpushed = check(&[]);
    unpushed
        .compared
        .values_mut()
        .for_each(|it| it.push("route".to_owned()));
    let mut moving = Check::new(Trust::Trusted, "main".to_owned(), vec!["a".to_owned()]);
    moving.unchecked.push(Unchecked {
        branches: vec!["b".to_owned()],
        reason: String::new(),
    });
    for blind in [unpushed, moving] {
        assert!(announce(&mut ledger, "chat", &blind).is_empty());
    }
    assert_eq!(
        announce(&mut ledger, "chat", &check(&[])),
        ["gone 1", "Cleared"]
    );
}

#[test]
fn a_name_cannot_mention_anyone_or_leave_its_quotes() {
    assert_eq!(
        quote("`<!channel> & *x*\n"),
        r"`'&lt;!channel&gt; &amp; *x*\n`"
    );
    assert_eq!(quote(&"é".repeat(500)).chars().count(), 123);
}

#[tokio::test]
async fn a_command_reads_the_notice_and_is_ended_at_its_limit() {
    let directory = tempfile::tempdir().unwrap();
    let shell = |line: &str| ["sh", "-c", line].map(str::to_owned);
    let never = std::future::pending;
    deliver::run(&shell("cat >told"), directory.path(), "{}", never())
        .await
        .unwrap();
    assert_eq!(
        std::fs::read_to_string(directory.path().join("told")).unwrap(),
        "{}\n"
    );
    let failed = deliver::run(&shell("exit 7"), directory.path(), "", never()).await;
    assert!(failed.unwrap_err().to_string().contains('7'));
    let endless = deliver::run(&shell("sleep 1000 & wait"), directory.path(), "", async {}).await;
    assert!(endless.unwrap_err().to_string().contains("did not end"));
}
