//! Tests of the manual: each shell block runs or says why not, the output shown is real, and the links resolve.
//!
//! The Rust examples of the guides are documentation tests of `engram-client` and `engram-node`.

mod output;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

/// A comment that starts like this and gives a reason excludes the next code block from its page's session.
const NOT_RUN: &str = "<!-- not run:";
/// A session prints this between two blocks, so that each block's output is known.
const BLOCK_SEPARATOR: &str = "--- next block of the page ---";
/// The ports that the manual uses.
const DOCUMENTED_PORTS: [u16; 9] = [7400, 7401, 7402, 7410, 7411, 7412, 7420, 7421, 7422];
/// Ends a session that hangs.
const SESSION_TIME_MAX: Duration = Duration::from_secs(200);

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the workspace")
}

/// An `sh` block, and the `text` blocks after it, which show parts of its output.
struct Example {
    commands: String,
    /// Each with the number of its opening line.
    shown: Vec<(usize, String)>,
}

/// A Markdown page, split into prose and shell commands.
#[derive(Default)]
struct Page {
    /// The lines outside code blocks.
    prose: Vec<String>,
    /// The `sh` blocks in order, except those marked with [`NOT_RUN`].
    session: Vec<Example>,
    /// The shell commands in unmarked blocks of other languages, which no session runs.
    stray_commands: Vec<String>,
}

impl Page {
    fn read(path: &Path) -> Self {
        Self::parse(&fs::read_to_string(path).expect("a readable page"))
    }

    fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let mut lines = (1_usize..).zip(text.lines());
        let mut last_commands_run = false;
        while let Some((number, line)) = lines.next() {
            let Some(language) = line.trim_start().strip_prefix("```") else {
                page.prose.push(line.to_owned());
                continue;
            };
            let excluded = page.prose.last().is_some_and(|line| {
                let reason = line.trim_start().strip_prefix(NOT_RUN);
                reason.is_some_and(|reason| reason.trim() != "-->")
            });
            page.prose.push(String::new());
            let code = lines.by_ref().map(|(_, line)| line);
            let code: Vec<&str> = code.take_while(|line| line.trim() != "```").collect();
            if language == "sh" {
                last_commands_run = !excluded;
            }
            if excluded {
                continue;
            }
            if language == "sh" {
                page.session.push(Example {
                    commands: code.join("\n"),
                    shown: Vec::new(),
                });
            } else if language == "text" && last_commands_run {
                let example = page.session.last_mut().expect("an example");
                example.shown.push((number, code.join("\n")));
            }
            let stray = code.into_iter().filter(|line| is_command(language, line));
            page.stray_commands.extend(stray.map(str::to_owned));
        }
        page
    }

    fn script(&self) -> String {
        let blocks: Vec<&str> = self.session.iter().map(|it| it.commands.as_str()).collect();
        blocks.join(&format!("\necho '{BLOCK_SEPARATOR}'\n"))
    }

    /// Describes each block of output that the page shows and its script did not print.
    fn mismatches(&self, name: &str, stdout: &str) -> Vec<String> {
        let mut outputs = stdout.split(BLOCK_SEPARATOR);
        let mut mismatches = Vec::new();
        for example in &self.session {
            let printed = outputs.next().unwrap_or_default().trim_matches('\n');
            for (line, shown) in &example.shown {
                if !output::contains(printed, shown) {
                    mismatches.push(format!(
                        "--- {name}:{line} shows\n{shown}\n--- but its commands print\n{printed}"
                    ));
                }
            }
        }
        mismatches
    }

    /// The anchors of the headings, as GitHub derives them.
    fn anchors(&self) -> BTreeSet<String> {
        let mut anchors = BTreeSet::new();
        for line in self.prose.iter().filter(|line| line.starts_with('#')) {
            let title = line.trim_start_matches('#').trim().to_lowercase();
            let mut slug = title.replace(' ', "-");
            slug.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
            let (mut anchor, mut repeats) = (slug.clone(), 0);
            while !anchors.insert(anchor) {
                repeats += 1;
                anchor = format!("{slug}-{repeats}");
            }
        }
        anchors
    }

    /// The targets of links and images within the repository.
    fn links(&self) -> Vec<String> {
        let mut links = Vec::new();
        for paragraph in self.prose.join("\n").split("\n\n") {
            let outside_code: String = paragraph.split('`').step_by(2).collect();
            let targets = outside_code.split("](").skip(1);
            let targets = targets.filter_map(|rest| rest.split([')', ' ']).next());
            links.extend(targets.filter(|t| !t.contains("://")).map(str::to_owned));
        }
        links
    }
}

/// Whether a line of a code block that is not labelled `sh` is a shell command all the same.
fn is_command(language: &str, line: &str) -> bool {
    match language {
        "bash" | "console" | "shell" | "zsh" => true,
        "" | "text" => ["engram ", "$ "].iter().any(|it| line.starts_with(it)),
        _ => false,
    }
}

fn collect_pages(directory: &Path, pages: &mut BTreeMap<PathBuf, Page>) {
    for entry in fs::read_dir(directory).expect("a readable directory") {
        let entry = entry.expect("an entry");
        let path = entry.path();
        let hidden = entry.file_name().to_string_lossy().starts_with('.');
        if entry.file_type().expect("a file type").is_dir() {
            if !hidden && entry.file_name() != "target" {
                collect_pages(&path, pages);
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.insert(path.clone(), Page::read(&path));
        }
    }
}

/// Broken links, and pages under `docs` that no other page links to.
fn link_problems(root: &Path) -> Vec<String> {
    let root = root.canonicalize().expect("the root exists");
    let mut pages = BTreeMap::new();
    collect_pages(&root, &mut pages);
    let name = |path: &Path| {
        path.strip_prefix(&root)
            .expect("in the root")
            .display()
            .to_string()
    };
    let (mut problems, mut linked) = (Vec::new(), BTreeSet::new());
    for (path, page) in &pages {
        for link in page.links() {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = match file {
                "" => Ok(path.clone()),
                _ => path.with_file_name(file).canonicalize(),
            };
            let Ok(target) = target else {
                problems.push(format!("{}: {link}: no such file", name(path)));
                continue;
            };
            let has_anchor = |page: &Page| page.anchors().contains(anchor);
            if !anchor.is_empty() && !pages.get(&target).is_some_and(has_anchor) {
                problems.push(format!("{}: {link}: no such heading", name(path)));
            }
            if target != *path {
                linked.insert(target);
            }
        }
    }
    let in_docs = pages.keys().filter(|p| p.starts_with(root.join("docs")));
    let unlinked = in_docs.filter(|path| !linked.contains(*path));
    problems.extend(unlinked.map(|path| format!("{}: no page links to it", name(path))));
    problems
}

/// A free port for each documented one, so that a session never reaches a developer's own node.
///
/// `range` lies below the ephemeral ports, which other tests could take before the nodes start.
fn free_ports(range: Range<u16>) -> BTreeMap<u16, u16> {
    let offset = std::process::id() as usize * DOCUMENTED_PORTS.len() % range.len();
    let candidates = range.clone().cycle().skip(offset).take(range.len());
    let free = candidates.filter(|&port| {
        TcpListener::bind(("127.0.0.1", port)).is_ok()
            && UdpSocket::bind(("127.0.0.1", port)).is_ok()
    });
    let ports: BTreeMap<_, _> = DOCUMENTED_PORTS.into_iter().zip(free).collect();
    assert_eq!(ports.len(), DOCUMENTED_PORTS.len(), "too few free ports");
    ports
}

/// Whether a variable says where the built-in model is cached, or how to download it.
fn finds_the_model(name: &str) -> bool {
    let prefixes = [
        "ENGRAM_MODEL_",
        "HF_",
        "SSL_CERT_",
        "XDG_CACHE_HOME",
        "HOME",
    ];
    prefixes.iter().any(|it| name.starts_with(it)) || name.to_uppercase().ends_with("_PROXY")
}

/// Runs a page's commands in one shell, with only the ports changed. Returns their standard output.
fn run_session(page: &str, mut script: String, port_range: Range<u16>) -> String {
    let ports = free_ports(port_range);
    let address = |documented: u16| format!("127.0.0.1:{}", ports[&documented]);
    for port in DOCUMENTED_PORTS {
        script = script.replace(&format!("127.0.0.1:{port}"), &address(port));
    }

    // The reader is in the root of a checkout, where the sample data is.
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name);
    std::os::unix::fs::symlink(workspace().join("tools"), at("tools")).expect("a link");
    let binaries = Path::new(env!("CARGO_BIN_EXE_engram"))
        .parent()
        .expect("a directory");
    let path = format!(
        "{}:{}",
        binaries.display(),
        std::env::var("PATH").expect("PATH is set")
    );
    let mut shell = Command::new("bash")
        .args(["-eux", "-o", "pipefail", "-c", &script])
        .current_dir(directory.path())
        .env_clear()
        .envs(std::env::vars().filter(|(name, _)| finds_the_model(name)))
        .env("PATH", path)
        .env("XDG_STATE_HOME", at("state"))
        .env("ENGRAM_ENDPOINT", address(7400))
        .env("ENGRAM_LISTEN", address(7400))
        .env("ENGRAM_PEER_LISTEN", address(7401))
        .env("ENGRAM_HTTP_LISTEN", address(7402))
        // Other tests run at the same time and may slow the nodes down.
        .env("ENGRAM_DEADLINE", "60s")
        .stdin(Stdio::null())
        .stdout(File::create(at("stdout")).expect("a file"))
        .stderr(File::create(at("stderr")).expect("a file"))
        .process_group(0)
        .spawn()
        .expect("bash starts");

    let group = Pid::from_child(&shell);
    let (finished, status) = mpsc::channel();
    let status = std::thread::scope(|scope| {
        scope.spawn(|| finished.send(shell.wait().expect("bash ends")));
        let status = status.recv_timeout(SESSION_TIME_MAX);
        // Stops the nodes of a failed session. After a complete one the group is already empty.
        let _ = kill_process_group(group, Signal::KILL);
        status
    });
    let read =
        |name| String::from_utf8_lossy(&fs::read(at(name)).expect("the output")).into_owned();
    let (stdout, stderr) = (read("stdout"), read("stderr"));
    assert!(
        status.is_ok_and(|status| status.success()),
        "{page}: {status:?}\n--- stdout\n{stdout}\n--- stderr\n{stderr}"
    );
    stdout
}

fn check_session(name: &str, ports: Range<u16>, parts: &[&str]) {
    let page = Page::read(&workspace().join(name));
    let output = run_session(name, page.script(), ports);
    let mismatches = page.mismatches(name, &output);
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n\n"));
    for part in parts {
        assert!(output.contains(part), "{part} is not in {output}");
    }
    // curl succeeds whatever the status.
    assert!(!output.contains(r#"{"error""#), "{output}");
}

/// Defines a test of each page's session, and `PAGES_WITH_SESSIONS`, so that the two cannot differ.
macro_rules! sessions {
    ($($test:ident: $page:literal, $ports:expr, $parts:expr;)*) => {
        const PAGES_WITH_SESSIONS: &[&str] = &[$($page),*];
        $(
            #[test]
            fn $test() {
                check_session($page, $ports, &$parts);
            }
        )*
    };
}

/// The ports of the sessions that start no server, and so can share them.
const NO_SERVER: Range<u16> = 32_000..32_500;

// Each row has the test, its page, its ports, and parts of the output.
sessions! {
    the_first_session_of_the_readme_runs: "README.md", NO_SERVER, ["tea with Grace"];
    the_quickstart_runs: "docs/tutorials/quickstart.md", 23_000..25_000,
        ["coffee with Ada", "written while a node was down"];
    the_data_model_session_runs: "docs/tutorials/data-model.md", NO_SERVER, ["Write the report"];
    the_activity_session_runs: "docs/guides/operations/activity.md", NO_SERVER, ["Running"];
    the_authored_file_session_runs: "docs/guides/code-authored.md", NO_SERVER, ["label reviewed"];
    the_backup_session_runs: "docs/guides/operations/backup.md", NO_SERVER, ["tea at four"];
    the_code_query_session_runs: "docs/guides/code-queries.md", NO_SERVER, ["api.py:order"];
    the_command_line_session_runs: "docs/guides/command-line.md", NO_SERVER, ["<-calls- main"];
    the_code_project_session_runs: "docs/guides/code-projects.md", NO_SERVER, ["web/app.py"];
    the_code_team_session_runs: "docs/guides/code-team.md", NO_SERVER, ["sent 1 notice"];
    the_consolidation_session_runs: "docs/guides/consolidation.md", NO_SERVER,
        ["3 of 4 episodes consolidated", "episodes: mon, tue, wed"];
    the_chat_export_session_runs: "docs/guides/chat-exports.md", NO_SERVER, ["named Bruno"];
    the_conversation_session_runs: "docs/guides/conversations.md", NO_SERVER,
        ["superseded on 2024-03-01"];
    the_cypher_session_runs: "docs/guides/cypher.md", NO_SERVER, ["parse_config"];
    the_disaster_drill_runs: "docs/guides/operations/disasters.md", 25_000..27_000,
        ["may-lack-writes", "Recovered as cluster", "healthy", "restored: 1 memory"];
    the_document_session_runs: "docs/guides/documents.md", NO_SERVER, ["rebuilt in 1932"];
    the_notes_session_runs: "docs/guides/notes.md", NO_SERVER, ["aliases: The Pilot", "links_to"];
    the_history_session_runs: "docs/guides/history.md", NO_SERVER,
        ["conflict in tea (open)", "1 conflict resolved", "reverted notes to v1"];
    the_http_session_runs: "docs/guides/http.md", 27_000..29_000,
        [r#""owner":1300000000000000001"#];
    the_import_session_runs: "docs/guides/files.md", NO_SERVER, ["2 memories"];
    the_indexing_session_runs: "docs/guides/code.md", 31_000..31_500,
        ["2 files, 2 symbols", "CALLS", "code:symbol, reviewed"];
    the_load_csv_session_runs: "docs/guides/load-csv.md", NO_SERVER, ["stored"];
    the_local_mode_session_runs: "docs/guides/local-mode.md", NO_SERVER, ["tea at four"];
    the_moving_session_runs: "docs/guides/moving-from-neo4j.md", NO_SERVER, ["Rent", "Night Train"];
    the_pack_session_runs: "docs/guides/packs.md", NO_SERVER, ["into notes.pack", "70 degrees"];
    the_contents_session_runs: "docs/guides/contents.md", NO_SERVER, ["superseded by new"];
    the_scope_session_runs: "docs/guides/scopes.md", NO_SERVER, ["Ann drinks tea"];
    the_security_session_runs: "docs/guides/operations/security.md", NO_SERVER, ["node1"];
    the_text_session_runs: "docs/guides/text.md", NO_SERVER, ["3 added", "path: ", "[meeting.md]"];
    the_transaction_session_runs: "docs/guides/transactions.md", NO_SERVER, ["Bob"];
}

/// Shell commands of the README, the tutorials and the guides that are neither run nor marked.
fn untested_commands(root: &Path, pages_with_sessions: &[&str]) -> Vec<String> {
    let readme = root.join("README.md");
    let mut pages = BTreeMap::from([(readme.clone(), Page::read(&readme))]);
    for part in ["docs/tutorials", "docs/guides"] {
        collect_pages(&root.join(part), &mut pages);
    }
    let mut untested = Vec::new();
    for (path, page) in &pages {
        let name = path.strip_prefix(root).expect("in the root");
        let runs = pages_with_sessions.iter().any(|it| Path::new(it) == name);
        let session = page.session.iter().filter(|_| !runs);
        let session = session.flat_map(|it| it.commands.lines());
        let commands = session.chain(page.stray_commands.iter().map(String::as_str));
        untested.extend(commands.map(|command| format!("{}: {command}", name.display())));
    }
    untested
}

#[test]
fn every_shell_block_runs_or_says_why_not() {
    let untested = untested_commands(workspace(), PAGES_WITH_SESSIONS);
    assert!(
        untested.is_empty(),
        "run these in an `sh` block of a page in `sessions!`, or put `{NOT_RUN} REASON -->` above:\n{}",
        untested.join("\n")
    );
}

#[test]
fn commands_that_are_neither_run_nor_marked_are_reported() {
    let root = tempfile::tempdir().unwrap();
    let write = |name, text| fs::write(root.path().join(name), text).unwrap();
    for part in ["docs/tutorials", "docs/guides"] {
        fs::create_dir_all(root.path().join(part)).unwrap();
    }
    write(
        "README.md",
        "```sh\nengram a\n```\n```text\nengram b\noutput\n```",
    );
    write("docs/guides/c.md", "```sh\nengram c\n```");
    write(
        "docs/tutorials/d.md",
        "<!-- not run: slow -->\n```sh\nengram d\n```\n<!-- not run: -->\n```bash\nls\n```",
    );
    assert_eq!(
        untested_commands(root.path(), &["README.md"]),
        [
            "README.md: engram b",
            "docs/guides/c.md: engram c",
            "docs/tutorials/d.md: ls",
        ]
    );
}

#[test]
fn all_output_that_its_own_commands_do_not_print_is_reported() {
    let page = Page::parse(
        "```sh\necho a\n```\n```text\nb\n```\n\
         ```sh\necho b\n```\nProse.\n```text\nb\n```\n```text\nc\n```\n\
         <!-- not run: a format -->\n```text\nd\n```\n\
         <!-- not run: slow -->\n```sh\necho e\n```\n```text\ne\n```",
    );
    assert_eq!(
        page.mismatches("a.md", &format!("a{BLOCK_SEPARATOR}\nb\n")),
        [
            "--- a.md:4 shows\nb\n--- but its commands print\na",
            "--- a.md:14 shows\nc\n--- but its commands print\nb",
        ]
    );
}

#[test]
fn all_links_between_pages_resolve() {
    let problems = link_problems(workspace());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn no_written_page_is_long() {
    const PAGE_WORDS_MAX: usize = 2_000;
    const GENERATED: &str = "commands configuration cypher-functions errors grpc limits metrics";
    let is_generated = |path: &Path| {
        let mut names = GENERATED.split(' ');
        names.any(|name| path.ends_with(format!("docs/reference/{name}.md")))
    };
    let mut pages = BTreeMap::new();
    collect_pages(workspace(), &mut pages);
    for path in pages.keys().filter(|path| !is_generated(path)) {
        let words = fs::read_to_string(path).unwrap().split_whitespace().count();
        assert!(
            words <= PAGE_WORDS_MAX,
            "{} has {words} words; shorten or split it",
            path.display()
        );
    }
}

#[test]
fn missing_files_missing_headings_and_unlinked_pages_are_reported() {
    let root = tempfile::tempdir().unwrap();
    let write = |name, text| fs::write(root.path().join(name), text).unwrap();
    fs::create_dir(root.path().join("docs")).unwrap();
    write(
        "README.md",
        "[a](docs/a.md#the-x-flag) [b](docs/a.md#comment) [`c`](docs/c.md) `[d](code)`",
    );
    write("docs/a.md", "# The `x` flag\n```sh\n# comment\n```");
    write("docs/b.md", "# Alone\n[itself](#alone)");
    assert_eq!(
        link_problems(root.path()),
        [
            "README.md: docs/a.md#comment: no such heading",
            "README.md: docs/c.md: no such file",
            "docs/b.md: no page links to it",
        ]
    );
}
