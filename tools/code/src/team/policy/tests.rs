//! Reading, trusting and applying a hooks file.

use super::*;
use crate::git::testing::Sandbox;
use crate::team::Checkout;

fn open(tree: &Sandbox, store: &Sandbox) -> Checkout {
    Checkout {
        trust_store: Some(store.scratch.path().join("trusted")),
        ..Checkout::open(&tree.top).unwrap()
    }
}

#[test]
fn a_file_has_no_effect_until_it_and_its_scripts_are_trusted_as_they_are() {
    let (tree, clone) = (Sandbox::new(), Sandbox::new());
    let checkout = open(&tree, &tree);
    assert_eq!(checkout.trust(), Trust::NoFile);
    let text =
        "\u{feff}[[notify]]\r\ncommand = \"sh 'ci/tell us.sh' && $PWD/later.sh >>told.log\"\r\n";
    let files = [(HOOKS_FILE, text), ("ci/tell us.sh", "true")];
    tree.commit(&files);
    clone.commit(&files);
    let state = |checkout: &Checkout| {
        let (trust, policy) = checkout.policy();
        (trust, policy.notifiers.len())
    };
    assert_eq!(state(&checkout), (Trust::Untrusted, 0));
    assert_eq!(
        checkout.grant_trust().unwrap()[1],
        "use ci/tell us.sh as it is now"
    );
    tree.write(&[("told.log", "told")]);
    assert_eq!(state(&checkout), (Trust::Trusted, 1));
    assert_eq!(state(&open(&clone, &tree)), (Trust::Untrusted, 0));

    let digest = checkout.policy().1.digest;
    for change in [
        (HOOKS_FILE, "[[notify]]\ncommand = 'id'"),
        ("ci/tell us.sh", "false"),
        ("later.sh", ""),
    ] {
        tree.write(&[change]);
        assert_eq!(state(&checkout), (Trust::Changed, 0), "{change:?}");
        assert!(!checkout.still_has(&digest));
        tree.git("stash -qu");
        assert!(checkout.still_has(&digest));
    }
    checkout.revoke_trust().unwrap();
    assert_eq!(state(&checkout), (Trust::Untrusted, 0));
}

#[test]
fn an_error_names_its_place_and_no_url() {
    let rule =
        |query: &str| format!("[[rule]]\nname = 'r'\nlanguage = 'python'\nquery = '{query}'");
    for (text, part) in [
        (
            "\n[[notify]]\nwebook = 'https://h/SECRET'".to_owned(),
            "line 3: unknown field `webook`",
        ),
        ("[[notify]]\non = 'https://h/SECRET'".to_owned(), "line 2"),
        (
            "[[notify]]\nwebhook = https://h/SECRET".to_owned(),
            "line 2",
        ),
        (
            "[[notify]]\nwebhook_env = 'https://h/SECRET'".to_owned(),
            "environment variable",
        ),
        (
            "[[notify]]\nwebhook = 'file:///SECRET'".to_owned(),
            "https://",
        ),
        ("[[notify]]\ncommand = []".to_owned(), "exactly one"),
        (
            "[[resolve]]\nreason = ''\nkinds = ['same']".to_owned(),
            "same_symbol, broken_use",
        ),
        ("[escalate]\nabove = -1".to_owned(), "line 2"),
        (
            rule("(no_such_node) @key"),
            "[[rule]] number 1: query: Query error at 1:2",
        ),
        (rule("(identifier) @name"), "@key"),
        (rule("((identifier) @key (#odd? @key))"), "odd?"),
    ] {
        let error = Policy::of(&text).err().unwrap();
        assert!(error.contains(part) && !error.contains("SECRET"), "{error}");
    }
    assert_eq!(
        host_of("https://user:SECRET@host:8/SECRET@x"),
        Some("host:8")
    );
}

#[test]
fn the_first_rule_that_fits_both_sides_decides() {
    let policy = Policy::of(
        "[[resolve]]\npaths = ['generated/']\nreason = 'generated'\n\
         [[resolve]]\nkinds = ['same_symbol']\nprefer = 'hotfix/*'\nreason = 'urgent'",
    );
    let policy = policy.ok().unwrap();
    let decide = |kind, a, b| {
        let resolution = policy.decide(&BranchConflict::example(kind, a, b))?;
        Some(format!(
            "{} {}",
            resolution.reason,
            resolution.winner.unwrap_or_default()
        ))
    };
    let (generated, own) = ("src/generated/api.py", "src/api.py");
    assert_eq!(
        decide("broken_use", ("a", generated), ("b", generated)).unwrap(),
        "generated "
    );
    assert_eq!(
        decide("broken_use", ("a", generated), ("hotfix/1", own)),
        None
    );
    assert_eq!(
        decide("same_symbol", ("a", own), ("hotfix/1", own)).unwrap(),
        "urgent hotfix/1"
    );
    assert_eq!(
        decide("same_symbol", ("hotfix/2", own), ("hotfix/1", own)),
        None
    );
}
