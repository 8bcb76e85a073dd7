//! The interactive shell.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use engram_platform::{files, signals};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Behavior, Config, Editor, Helper};

use super::script::Script;
use super::session::Session;
use crate::terminal::failure::Failure;
use crate::terminal::output::note;
use crate::terminal::text::escape;

const HISTORY_ENTRIES_MAX: usize = 1_000;

/// Keeps the editor open until the last statement has its semicolon.
struct UntilSemicolon;

impl Validator for UntilSemicolon {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let mut entries = Script::new(None, context.input()).entries();
        Ok(match entries.all(|entry| entry.is_complete) {
            true => ValidationResult::Valid(None),
            false => ValidationResult::Incomplete,
        })
    }
}

impl Completer for UntilSemicolon {
    type Candidate = String;
}

impl Hinter for UntilSemicolon {
    type Hint = String;
}

impl Highlighter for UntilSemicolon {}

impl Helper for UntilSemicolon {}

/// Waiting for a line blocks the main thread. The connections are served by the runtime's others.
pub(super) async fn run(session: &mut Session) -> Result<(), Failure> {
    let mut editor = editor().map_err(|error| unusable(&error))?;
    let mut history = history_file();
    if let Some(path) = &history {
        // There is none at first, and a damaged one is not worth a refusal.
        drop(editor.load_history(path));
    }
    note("End a statement with a semicolon. :help lists the commands, and :exit leaves.");
    loop {
        let input = match editor.readline(&*escape(&session.prompt())) {
            Ok(input) => input,
            Err(ReadlineError::Interrupted | ReadlineError::Signal(_)) => continue,
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(unusable(&error)),
        };
        drop(editor.add_history_entry(input.trim_end()));
        if let Some(Err(error)) = history.as_ref().map(|path| save(&mut editor, path)) {
            let warning = format!("the history cannot be saved: {error}");
            session.format.warn(&warning);
            history = None;
        }
        if run_input(session, &input).await?.is_break() {
            break;
        }
    }
    if session.is_in_transaction() {
        note("the open transaction was rolled back");
    }
    Ok(())
}

/// Reports a failure and goes on. Ctrl-C drops the call, which cancels the statement.
async fn run_input(session: &mut Session, input: &str) -> Result<ControlFlow<()>, Failure> {
    let mut interrupt = signals::interrupts()?;
    let ended = tokio::select! {
        ended = session.run_script(Script::new(None, input)) => Some(ended),
        _ = interrupt.recv() => None,
    };
    match ended {
        Some(Ok(flow)) => return Ok(flow),
        Some(Err(failure)) => session.format.fail(&failure),
        None if session.is_in_transaction() => note("\ncancelled; :rollback ends the transaction"),
        None => note("\ncancelled; a write that was already committing may have been applied"),
    }
    Ok(ControlFlow::Continue(()))
}

fn editor() -> rustyline::Result<Editor<UntilSemicolon, FileHistory>> {
    let config = Config::builder()
        .max_history_size(HISTORY_ENTRIES_MAX)?
        .history_ignore_space(true)
        // Standard output may be a file of results.
        .behavior(Behavior::PreferTerm);
    let mut editor = Editor::with_config(config.build())?;
    editor.set_helper(Some(UntilSemicolon));
    Ok(editor)
}

/// `engram/query-history` in `$XDG_STATE_HOME` or `~/.local/state`.
fn history_file() -> Option<PathBuf> {
    Some(engram_platform::directories::state()?.join("engram/query-history"))
}

/// Statements hold data, so only their user may read the file. The library sees to that.
fn save(editor: &mut Editor<UntilSemicolon, FileHistory>, path: &Path) -> rustyline::Result<()> {
    if let Some(directory) = path.parent() {
        files::create_private(directory)?;
    }
    editor.append_history(path)
}

fn unusable(error: &ReadlineError) -> Failure {
    let message = format!("the terminal cannot be read: {error}");
    Failure::usage(message, "the statement as an argument, or --file FILE")
}
