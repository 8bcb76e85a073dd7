//! The files of the web console (ADR 0033). They are public: the console gets all data from the API.

use http::header::{CONTENT_SECURITY_POLICY, LOCATION, REFERRER_POLICY, X_FRAME_OPTIONS};
use http::{HeaderName, HeaderValue, Method, StatusCode};

use super::{Response, response};

pub const CONSOLE_PATH: &str = engram_proto::CONSOLE_PATH;

/// Nothing inline and nothing from another origin. The only Trusted Types policy starts the layout's worker, so
/// the browser refuses every attempt to parse a string as markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types layout-worker";

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../../../../tools/console/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "api.js",
    "compare.js",
    "conflicts/chooser.js",
    "conflicts/device.js",
    "conflicts/merge.js",
    "conflicts/postcard.js",
    "console.css",
    "dom.js",
    "edit.js",
    "files/decode.js",
    "files/document.js",
    "format.js",
    "graph/canvas.js",
    "graph/colours.js",
    "graph/explorer.js",
    "graph/layout.js",
    "graph/model.js",
    "graph/paint.js",
    "graph/worker.js",
    "icon.svg",
    "index.html",
    "main.js",
    "markdown.js",
    "matches.js",
    "memory.js",
    "query/csv.js",
    "query/editor.js",
    "query/result.js",
    "query/values.js",
    "route.js",
    "vendor/LICENSE",
    "vendor/LICENSE-MARKED",
    "vendor/d3-collection.js",
    "vendor/d3-dispatch.js",
    "vendor/d3-force.js",
    "vendor/d3-quadtree.js",
    "vendor/d3-timer.js",
    "vendor/marked.js",
    "views/activity.js",
    "views/add.js",
    "views/cluster.js",
    "views/conflicts.js",
    "views/contents.js",
    "views/graph.js",
    "views/history.js",
    "views/memories.js",
    "views/overview.js",
    "views/query.js",
    "views/search.js",
    "views/sign-in.js",
    "widgets.js",
    "writing.js",
];

/// The answer to a request for a file of the console, or `None` for any other request.
pub fn console_file(method: &Method, path: &str) -> Option<Response> {
    if method != Method::GET && method != Method::HEAD {
        return None;
    }
    if matches!(path, "/" | "/console") {
        let mut redirect = response(content_type(""), "");
        *redirect.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        // Relative, for a proxy that serves the node under a prefix.
        let location = HeaderValue::from_static("console/");
        redirect.headers_mut().insert(LOCATION, location);
        return Some(redirect);
    }
    let wanted = match path.strip_prefix(CONSOLE_PATH)? {
        "" => "index.html",
        name => name,
    };
    let (name, text) = FILES.iter().find(|(name, _)| *name == wanted)?;
    let mut file = response(content_type(name), *text);
    let opener = HeaderName::from_static("cross-origin-opener-policy");
    let resource = HeaderName::from_static("cross-origin-resource-policy");
    for (name, value) in [
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_FRAME_OPTIONS, "DENY"),
        // With `no-referrer`, browsers may send `Origin: null` with the console's own calls.
        (REFERRER_POLICY, "same-origin"),
        (opener, "same-origin"),
        (resource, "same-origin"),
    ] {
        let value = HeaderValue::from_static(value);
        file.headers_mut().insert(name, value);
    }
    Some(file)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}
