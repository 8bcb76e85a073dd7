use std::path::Path;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};

use super::mock::{Mock, Request};
use crate::download::{PinnedFile, Repository, fetch};
use crate::options::Secret;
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
    change: fn(&mut Options),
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
    let with_token = |it: &mut Options| it.hub_token = Some(Secret("dummy-token".into()));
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
