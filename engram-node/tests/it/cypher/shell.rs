//! The interactive shell of `engram query`, on a pseudo-terminal.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::{rows, with_space};
use crate::shell::Shell;

/// Each argument is `TEXT>>KEYS`: it waits for the text, and then types the keys. After `~` it presses Ctrl-C until
/// the shell says that it has cancelled something.
const TYPIST: &str = r#"
import os, pty, select, signal, sys
pid, terminal = pty.fork()
if pid == 0:
    state = {"TERM": "xterm", "XDG_STATE_HOME": os.path.abspath("state")}
    os.execve(os.environ["BINARY"], ["engram", "query", "s", "--local", "database"], state)
signal.alarm(120)
seen = b""
def read():
    global seen
    data = os.read(terminal, 4096)
    os.write(1, data)
    seen += data
for step in sys.argv[1:]:
    text, keys = step.encode().split(b">>")
    while text not in seen:
        read()
    seen = seen.partition(text)[2]
    while keys == b"~" and b"cancelled" not in seen:
        if select.select([terminal], [], [], 1)[0]:
            read()
        else:
            os.write(terminal, b"\x03")
    if keys != b"~":
        os.write(terminal, keys)
try:
    while True:
        read()
except OSError:
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

/// Waits for each text in turn, and then types what follows it.
#[track_caller]
fn converse(shell: &Shell, steps: &[(&str, &str)]) {
    shell.write("typist.py", TYPIST);
    let steps = steps
        .iter()
        .map(|(text, keys)| format!(" '{text}>>{keys}'"));
    let (exit, screen) = shell.run(&format!("python3 typist.py{}", String::from_iter(steps)));
    assert_eq!(exit, 0, "{screen}");
}

#[test]
fn a_statement_spans_lines_and_comes_back_from_the_history() {
    let shell = with_space();
    let first = [
        ("s> ", "CREATE (:A)\rRETURN 6 * 7 AS answer;\r"),
        ("nodes created: 1", ""),
        ("s> ", "\x04"),
    ];
    converse(&shell, &first);
    let history = shell.path().join("state/engram/query-history");
    let mode = history.metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0);
    let second = [
        ("s> ", "\x1b[A\r"),
        ("nodes created: 1", ""),
        ("s> ", ":exit\r"),
    ];
    converse(&shell, &second);
    assert_eq!(rows(&shell, "MATCH (n:A) RETURN count(n)"), json!([[2]]));
}

#[test]
fn nothing_escapes_a_transaction_that_has_failed() {
    let shell = with_space();
    let steps = [
        ("s> ", ":begin\r"),
        ("s*> ", "CREATE (:Lost); RETURN );\r"),
        ("s!> ", "CREATE (:Lost);\r"),
        ("an earlier statement has failed", ""),
        ("s!> ", ":rollback\r"),
        ("s> ", ":begin\r"),
        ("s*> ", "CREATE (:Kept);\r"),
        ("nodes created: 1", ""),
        ("s*> ", ":commit\r"),
        ("s> ", ":exit\r"),
    ];
    converse(&shell, &steps);
    let labels = rows(&shell, "MATCH (n) RETURN labels(n)");
    assert_eq!(labels, json!([[["Kept"]]]));
}

#[test]
fn ctrl_c_cancels_the_statement_and_keeps_the_shell() {
    let shell = with_space();
    let unwind = |name| format!("UNWIND range(1, 10000) AS {name} ");
    let endless = ["a", "b", "c"].map(unwind).concat() + "RETURN sum((a + b + c) % 2);";
    // The result of the first statement shows that the second has begun.
    let input = format!("RETURN 1; {endless}\r");
    let steps = [
        ("s> ", input.as_str()),
        ("1 row", "~"),
        ("cancelled", ""),
        ("s> ", "CREATE (:After);\r"),
        ("nodes created: 1", ""),
        ("s> ", ":exit\r"),
    ];
    converse(&shell, &steps);
    assert_eq!(rows(&shell, "MATCH (n) RETURN count(n)"), json!([[1]]));
}
