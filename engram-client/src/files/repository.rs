//! One URL for all the ways to write a git remote.

use url::Url;

use super::REFERENCE_BYTES_MAX;

const MALFORMED: &str = "is malformed";
const NOT_REMOTE: &str = "is not an SSH, HTTP or git address";

/// Services that ignore the case of a path, each with its host for SSH on port 443.
const SERVICES: [(&str, &str); 3] = [
    ("github.com", "ssh.github.com"),
    ("gitlab.com", "altssh.gitlab.com"),
    ("bitbucket.org", "altssh.bitbucket.org"),
];

/// `https://HOST/PATH`. A port other than the default may be another server, so it stays, with its
/// scheme. The error completes "the URL ...", and holds nothing of it.
pub(super) fn normalise(remote: &str) -> Result<String, &'static str> {
    if remote.len() > REFERENCE_BYTES_MAX {
        return Err("is too long");
    }
    let url = Url::parse(&with_scheme(remote.trim())?).map_err(|_| MALFORMED)?;
    let (scheme, default_port) = match url.scheme() {
        "ssh" | "git+ssh" | "ssh+git" => ("ssh", 22),
        "https" => ("https", 443),
        "http" => ("http", 80),
        "git" => ("git", 9418),
        _ => return Err(NOT_REMOTE),
    };
    // A password with an unescaped `/`, `?` or `#` would pass for a host and a path.
    if url[url::Position::BeforePath..].contains('@') {
        return Err(MALFORMED);
    }
    let host = url.host_str().ok_or(MALFORMED)?.to_ascii_lowercase();
    let names = url.path().split('/').filter(|name| !name.is_empty());
    let path = Vec::from_iter(names).join("/");
    let path = path.trim_end_matches(".git").trim_end_matches('/');
    if path.is_empty() {
        return Err("names no repository");
    }
    let service = (SERVICES.iter()).find(|(name, alias)| host == *name || host == *alias);
    Ok(
        match (service, url.port().filter(|port| *port != default_port)) {
            (Some((name, _)), _) => format!("https://{name}/{}", path.to_ascii_lowercase()),
            (None, Some(port)) => format!("{scheme}://{host}:{port}/{path}"),
            (None, None) => azure(&host, path).unwrap_or_else(|| format!("https://{host}/{path}")),
        },
    )
}

/// Turns git's scp-like `[USER@]HOST:PATH` into a URL.
fn with_scheme(remote: &str) -> Result<String, &'static str> {
    if remote.contains("://") {
        return Ok(remote.to_owned());
    }
    let colon = remote.find("]:").map(|at| at + 1).or(remote.find(':'));
    let (host, path) = remote.split_at(colon.ok_or(NOT_REMOTE)?);
    // A local path, a drive letter, or a remote helper.
    if host.contains('/') || host.len() < 2 || path.starts_with("::") {
        return Err(NOT_REMOTE);
    }
    let path = path[1..].replace('?', "%3F").replace('#', "%23");
    Ok(format!("ssh://{host}/{path}"))
}

/// Azure DevOps has another host and another path for SSH.
fn azure(host: &str, path: &str) -> Option<String> {
    let path = path
        .strip_prefix("v3/")
        .filter(|_| host == "ssh.dev.azure.com")?;
    let (project, repository) = path.rsplit_once('/')?;
    Some(format!("https://dev.azure.com/{project}/_git/{repository}"))
}
