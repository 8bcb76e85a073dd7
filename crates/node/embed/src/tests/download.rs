use std::path::Path;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use super::mock::{Mock, Request};
use crate::download::{PinnedFile, Repository, Session, fetch, partial_path};
use crate::hub_token::{HubToken, Secret};
use crate::{Error, Options};

const CONTENT: &str = "0123456789";
const REPOSITORY: Repository = Repository {
    name: "owner/model",
    commit: "c0ffee",
    files: &[PinnedFile {
        path: "onnx/weights",
        bytes: 10,
        blake3: "53b63a6fc8605d0c0ce559317a00177d72adb24d669235e4c914f443a8831ca1",
    }],
};

async fn download(hub: &Mock, folder: &Path) -> Result<String, Error> {
    download_with(hub, folder, |_| {}).await
}

async fn download_with(
    hub: &Mock,
    folder: &Path,
    change: impl FnOnce(&mut Options),
) -> Result<String, Error> {
    let (mut options, target) = (Options::from_environment(), folder.to_owned());
    (options.hub, options.hub_token, options.is_offline) = (format!("{}/", hub.url), None, false);
    change(&mut options);
    let fetching = tokio::task::spawn_blocking(move || fetch(&options, &REPOSITORY, &target));
    fetching.await.unwrap()?;
    Ok(std::fs::read_to_string(folder.join("onnx/weights")).unwrap())
}

/// At most `bytes` of the requested range.
fn part(request: &Request, bytes: usize) -> Response {
    let range = request.headers.get("range").map(|it| it.to_str().unwrap());
    let (status, from) = match range {
        Some(range) => {
            let from = range.trim_start_matches("bytes=").trim_end_matches('-');
            (StatusCode::PARTIAL_CONTENT, from.parse().unwrap())
        }
        None => (StatusCode::OK, 0),
    };
    (status, &CONTENT[from..CONTENT.len().min(from + bytes)]).into_response()
}

#[tokio::test]
async fn concurrent_downloads_fetch_once() {
    let hub = Mock::start(|_, request| Some(part(request, 10))).await;
    let folder = tempfile::tempdir().unwrap();
    let all = futures::future::try_join_all((0..4).map(|_| download(&hub, folder.path())));
    assert_eq!(all.await.unwrap(), [CONTENT; 4]);
    let paths: Vec<String> = hub.requests().into_iter().map(|it| it.path).collect();
    assert_eq!(paths, ["/owner/model/resolve/c0ffee/onnx/weights"]);
}

#[tokio::test]
async fn a_mirror_may_serve_only_the_main_branch() {
    let hub = Mock::start(|_, request| match request.path.contains("/main/") {
        true => Some(CONTENT.into_response()),
        false => Some(StatusCode::NOT_FOUND.into_response()),
    });
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(download(&hub.await, folder.path()).await.unwrap(), CONTENT);
}

#[tokio::test]
async fn wrong_content_is_never_kept() {
    for (body, cause) in [("9876543210", "expected hash"), ("01234567890", "longer")] {
        let hub = Mock::start(move |_, _| Some(body.into_response())).await;
        let folder = tempfile::tempdir().unwrap();
        let error = download(&hub, folder.path()).await.unwrap_err();
        assert!(error.message.contains(cause), "{error}");
        assert!(error.message.contains("ENGRAM_MODEL_DIR"), "{error}");
        assert!(!folder.path().join("onnx/weights").exists());
    }
}

#[tokio::test]
async fn a_truncated_download_fails_and_the_next_one_continues_it() {
    let hub = Mock::start(|_, request| Some(part(request, 3))).await;
    let folder = tempfile::tempdir().unwrap();
    let error = download(&hub, folder.path()).await.unwrap_err();
    assert!(error.message.contains("after 9 of 10 bytes"), "{error}");
    assert!(!folder.path().join("onnx/weights").exists());
    assert_eq!(download(&hub, folder.path()).await.unwrap(), CONTENT);
    assert_eq!(hub.requests()[3].headers["range"], "bytes=9-");
}

#[tokio::test]
async fn damaged_files_are_replaced() {
    for honours_ranges in [true, false] {
        let hub = Mock::start(move |_, request| match honours_ranges {
            true => Some(part(request, 10)),
            false => Some(CONTENT.into_response()),
        });
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("onnx")).unwrap();
        std::fs::write(folder.path().join("onnx/weights"), "0123456780").unwrap();
        std::fs::write(folder.path().join("onnx/weights.partial"), "junk").unwrap();
        assert_eq!(download(&hub.await, folder.path()).await.unwrap(), CONTENT);
    }
}

#[tokio::test]
async fn a_rate_limit_is_waited_for_and_named() {
    for (header, refusals, requests) in [
        (("retry-after", "0"), 2, 3),
        (("ratelimit", "\"resolvers\";r=0;t=0"), 5, 6),
        (("retry-after", "0"), 6, 6),
        (("retry-after", "301"), 1, 1),
    ] {
        let hub = Mock::start(move |number, _| match number < refusals {
            true => Some((StatusCode::TOO_MANY_REQUESTS, [header]).into_response()),
            false => Some(CONTENT.into_response()),
        });
        let (hub, folder) = (hub.await, tempfile::tempdir().unwrap());
        match download(&hub, folder.path()).await {
            Ok(content) => assert_eq!((&*content, requests), (CONTENT, refusals + 1)),
            Err(error) => assert!(error.message.contains("rate limit"), "{error}"),
        }
        assert_eq!(hub.requests().len(), requests);
        assert!(hub.requests().iter().all(|it| it.path.contains("c0ffee")));
    }
}

#[tokio::test]
async fn the_token_is_sent_and_an_expired_one_does_no_harm() {
    let hub = Mock::start(
        |_, request| match request.headers.contains_key("authorization") {
            true => Some(StatusCode::UNAUTHORIZED.into_response()),
            false => Some(CONTENT.into_response()),
        },
    );
    let (hub, folder) = (hub.await, tempfile::tempdir().unwrap());
    let token = HubToken::Given(Secret("dummy-token".into()));
    let with_token = |it: &mut Options| it.hub_token = Some(token);
    assert_eq!(
        download_with(&hub, folder.path(), with_token)
            .await
            .unwrap(),
        CONTENT
    );
    assert_eq!(
        hub.requests()[0].headers["authorization"],
        "Bearer dummy-token"
    );
}

#[tokio::test]
async fn offline_nothing_is_requested() {
    let hub = Mock::start(|_, _| Some(CONTENT.into_response())).await;
    let folder = tempfile::tempdir().unwrap();
    let failed = download_with(&hub, folder.path(), |it| it.is_offline = true).await;
    assert!(failed.unwrap_err().message.contains("HF_HUB_OFFLINE"));
    assert!(hub.requests().is_empty());
}

#[tokio::test]
async fn a_passing_failure_of_the_hub_is_retried_but_not_without_end() {
    for (status, failures, is_fetched, attempts) in [
        (408, 1, true, 2),
        (500, 1, true, 2),
        (502, 5, true, 6),
        (504, 1, true, 2),
        (502, 6, false, 6),
        (403, 1, false, 1),
    ] {
        // The main branch lacks the file, and is asked after each failure.
        let hub = Mock::start(move |number, request| {
            let status = StatusCode::from_u16(status).unwrap();
            Some(
                match (request.path.contains("/main/"), number / 2 < failures) {
                    (true, _) => StatusCode::NOT_FOUND.into_response(),
                    (false, true) => (status, [("retry-after", "0")]).into_response(),
                    (false, false) => CONTENT.into_response(),
                },
            )
        });
        let (hub, folder) = (hub.await, tempfile::tempdir().unwrap());
        let outcome = download(&hub, folder.path()).await;
        assert_eq!(outcome.is_ok(), is_fetched, "{status}: {outcome:?}");
        let requests = hub.requests();
        let of_commit = requests.iter().filter(|it| it.path.contains("c0ffee"));
        assert_eq!(of_commit.count(), attempts, "{status}");
    }
}

#[tokio::test]
async fn a_connection_may_drop_before_the_answer_or_within_one_that_cannot_be_continued() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut options = Options::from_environment();
    options.hub = format!("http://{}", listener.local_addr().unwrap());
    (options.hub_token, options.is_offline) = (None, false);
    tokio::spawn(async move {
        let head = "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n";
        for answer in [
            String::new(),
            format!("{head}abc"),
            format!("{head}{CONTENT}"),
        ] {
            let mut connection = BufReader::new(listener.accept().await.unwrap().0);
            let mut request = String::new();
            while connection.read_line(&mut request).await.unwrap() > 2 {}
            connection.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_owned();
    let fetching = tokio::task::spawn_blocking(move || {
        Session::start(&options, "owner/model", &path)?.fetch_unpinned("main", "file", 100)
    });
    assert!(fetching.await.unwrap().unwrap().is_some());
    let partial = partial_path(&folder.path().join("file"));
    assert_eq!(std::fs::read_to_string(partial).unwrap(), CONTENT);
}

#[tokio::test]
async fn the_token_of_a_login_is_found_as_by_the_hubs_tools() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name).to_str().unwrap().to_owned();
    for (folder, token) in [
        ("huggingface", "dummy-cache\n"),
        ("home", " dummy-home\r\n"),
        ("other", "dummy-path"),
        ("junk", "two\nlines"),
    ] {
        std::fs::create_dir(at(folder)).unwrap();
        std::fs::write(root.path().join(folder).join("token"), token).unwrap();
    }
    let home = || ("HF_HOME", at("home"));
    for (variables, expected) in [
        (vec![], Some("Bearer dummy-cache")),
        (vec![home()], Some("Bearer dummy-home")),
        (
            vec![home(), ("HF_TOKEN_PATH", at("other/token"))],
            Some("Bearer dummy-path"),
        ),
        (
            vec![home(), ("HF_TOKEN", "dummy".into())],
            Some("Bearer dummy"),
        ),
        (
            vec![home(), ("HF_HUB_DISABLE_IMPLICIT_TOKEN", "1".into())],
            None,
        ),
        (vec![("HF_HOME", at("absent"))], None),
        (vec![("HF_HOME", at("junk"))], None),
    ] {
        let variable = |name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.clone());
        let token = HubToken::find(variable, Some(root.path().to_owned()));
        let hub = Mock::start(|_, _| Some(CONTENT.into_response())).await;
        let folder = tempfile::tempdir().unwrap();
        let downloaded = download_with(&hub, folder.path(), |it| it.hub_token = token).await;
        assert_eq!(downloaded.unwrap(), CONTENT);
        let headers = hub.requests().remove(0).headers;
        let sent = headers.get("authorization").map(|it| it.to_str().unwrap());
        assert_eq!(sent, expected, "{variables:?}");
    }
}
