use super::repository::normalise;
use super::*;

const REPOSITORY: &str = "https://git.example/Acme/app";

#[test]
fn all_forms_of_a_url_are_one_repository() {
    for form in [
        REPOSITORY,
        "https://git.example/Acme/app.git",
        "HTTPS://Git.Example:443/Acme/app.git/",
        "https://user:secret@git.example/Acme/app/",
        "https://user:se@cret@git.example/Acme/app",
        "https://git.example/Acme/app?token=secret#secret",
        "http://git.example:80//Acme/app/.git",
        "git://git.example:9418/Acme/app",
        "ssh://git@GIT.example:22/Acme/app.git",
        "git+ssh://user:secret@git.example/Acme/app",
        "git@Git.Example:Acme/app.git",
        "git.example:/Acme/app/",
    ] {
        assert_eq!(normalise(form).as_deref(), Ok(REPOSITORY), "{form}");
    }
}

#[test]
fn a_normalised_url_keeps_what_tells_repositories_apart_and_is_stable() {
    for (form, expected) in [
        ("git@git.example:acme/app", "https://git.example/acme/app"),
        (
            "ssh://git@git.example:2222/a.git",
            "ssh://git.example:2222/a",
        ),
        (
            "https://u:p@git.example:8443/a",
            "https://git.example:8443/a",
        ),
        ("git@[::1]:a.git", "https://[::1]/a"),
        (
            "git@git.example:my app#1",
            "https://git.example/my%20app%231",
        ),
        ("git@github.com:Acme/App.git", "https://github.com/acme/app"),
        (
            "ssh://git@ssh.github.com:443/acme/app",
            "https://github.com/acme/app",
        ),
        (
            "git@ssh.dev.azure.com:v3/o/p/r",
            "https://dev.azure.com/o/p/_git/r",
        ),
        (
            "https://o@dev.azure.com/o/p/_git/r",
            "https://dev.azure.com/o/p/_git/r",
        ),
    ] {
        assert_eq!(normalise(form).as_deref(), Ok(expected), "{form}");
        assert_eq!(normalise(expected).as_deref(), Ok(expected));
    }
}

#[test]
fn a_url_that_is_local_or_malformed_is_refused_without_being_repeated() {
    for form in [
        "",
        "/srv/secret.git",
        "../secret:1",
        "C:/secret",
        "file:///srv/secret",
        "ext::secret",
        "https://secret@git.example",
        "https://user:secret/x@git.example/a",
        "https://user:1/secret@git.example/a",
        "https://secret#x@git.example/a",
        "https://secret/x?y@git.example/a",
        "user:secret@git.example:a",
    ] {
        let error = FileReference::new(form, "a").expect_err(form);
        assert_eq!(error.code, "BAD_FILE_REFERENCE");
        assert!(!format!("{error:?}").contains("secret"), "{error:?}");
    }
}

#[test]
fn a_path_cannot_leave_the_clone_or_enter_git() {
    let long = "a".repeat(REFERENCE_BYTES_MAX + 1);
    for path in [
        "",
        ".",
        "..",
        "../a",
        "a/../../b",
        "a//b",
        "a/",
        "/a",
        "C:/a",
        "a\\b",
        "a\0",
        ".git",
        ".git/config",
        "a/.GIT/config",
        ".git./config",
        "GIT~1/config",
        &long,
    ] {
        let error = FileReference::new(REPOSITORY, path).expect_err(path);
        assert_eq!(error.code, "BAD_FILE_REFERENCE");
    }
    for path in [".gitignore", ".github/a.yml", "..a", "a b/ü:\n.rs", "-a"] {
        assert_eq!(FileReference::new(REPOSITORY, path).unwrap().path(), path);
    }
}

#[test]
fn a_memory_returns_the_reference_that_was_attached() {
    let mut memory = v1::Memory::default();
    let code = |memory: &v1::Memory| FileReference::of_memory(memory).unwrap_err().code;
    assert_eq!(code(&memory), "NO_FILE_REFERENCE");
    memory.set_property(FILE_PROPERTY, "src/a.rs");
    assert_eq!(code(&memory), "BAD_FILE_REFERENCE");
    let reference = FileReference::new(REPOSITORY, "src/a.rs").unwrap();
    memory.set_property(FILE_PROPERTY, reference.to_json());
    assert_eq!(FileReference::of_memory(&memory), Ok(reference));
}
