//! Chooses credentials, region and endpoint from the environment and the AWS profile files.
//!
//! Credentials come from the first of these that is configured: keys in the environment, the profile
//! that `AWS_PROFILE` names, a web identity in the environment, the default profile, the container's
//! role, the instance's role. A source that is configured but incomplete or unsupported is an error:
//! skipping it would run the command as another identity.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use engram_platform::files::HOME_VARIABLE;
use object_store::ClientConfigKey;
use object_store::aws::AmazonS3ConfigKey as Key;

use super::SettingsError;
use super::profiles::{self, Section};

/// The options that select an identity. Only those of the chosen source reach the client.
const IDENTITY_KEYS: [Key; 8] = [
    Key::AccessKeyId,
    Key::SecretAccessKey,
    Key::Token,
    Key::WebIdentityTokenFile,
    Key::RoleArn,
    Key::ContainerCredentialsRelativeUri,
    Key::ContainerCredentialsFullUri,
    Key::ContainerAuthorizationTokenFile,
];
/// Profile keys that ask for a way of signing in that is not supported.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("role_arn", "an assumed role"),
    ("sso_session", "SSO"),
    ("sso_start_url", "SSO"),
    ("sso_account_id", "SSO"),
    ("sso_role_name", "SSO"),
    ("login_session", "a console login"),
];

/// Returns a file's text, or `None` if there is no such file.
pub type ReadFile<'a> = &'a dyn Fn(&Path) -> Result<Option<String>, SettingsError>;
type Options = Vec<(Key, String)>;

/// What the S3 client is built from. It contains secrets, so it has no `Debug`.
pub struct Settings {
    /// Of two values for one key, the later one counts.
    pub options: Options,
    /// Where the credentials come from, for the user.
    pub source: String,
    pub ca_bundle: Option<PathBuf>,
    pub attempts_max: Option<NonZeroUsize>,
}

struct Environment {
    variables: BTreeMap<String, String>,
    /// The variables that `object_store` knows, under any of its spellings.
    options: Options,
}

#[derive(Default)]
struct Profile {
    name: String,
    /// The environment names it.
    is_named: bool,
    /// Of both files; the credentials file wins.
    keys: Section,
    /// The `services` section that it refers to.
    services: Section,
}

struct Identity {
    source: String,
    options: Options,
}

impl Settings {
    pub fn choose(
        variables: BTreeMap<String, String>,
        read: ReadFile<'_>,
    ) -> Result<Self, SettingsError> {
        let environment = Environment::new(variables);
        let (identity, profile) = match (environment.keys()?, Profile::load(&environment, read)) {
            // The identity does not depend on the profile files then.
            (Some(identity), profile) => (identity, profile.unwrap_or_default()),
            (None, profile) => {
                let profile = profile?;
                (identity(&environment, &profile)?, profile)
            }
        };
        let either = |variable: &str, key: &str| environment.get(variable).or(profile.get(key));
        let ignores_endpoint = is_true(either(
            "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
            "ignore_configured_endpoint_urls",
        ));
        let endpoint = profile.services.get("s3.endpoint_url").map(String::as_str);
        let endpoint = endpoint.or(profile.get("endpoint_url"));
        let region = environment.option(Key::DefaultRegion);
        let metadata = either(
            "AWS_EC2_METADATA_SERVICE_ENDPOINT",
            "ec2_metadata_service_endpoint",
        );
        let mut options = present([
            (Key::Region, region.or(profile.get("region"))),
            (Key::Endpoint, endpoint.filter(|_| !ignores_endpoint)),
            (
                Key::MetadataEndpoint,
                metadata.map(|url| url.trim_end_matches('/')),
            ),
        ]);
        let others = environment.options.iter();
        options.extend(
            others
                .filter(|(key, _)| !IDENTITY_KEYS.contains(key))
                .cloned(),
        );
        options.extend(identity.options);
        check_endpoint(&options)?;
        let attempts_max = either("AWS_MAX_ATTEMPTS", "max_attempts").map(|text| {
            text.parse().map_err(|_| {
                SettingsError(format!(
                    "AWS_MAX_ATTEMPTS or max_attempts must be a positive integer, not {text:?}"
                ))
            })
        });
        Ok(Self {
            options,
            source: identity.source,
            ca_bundle: either("AWS_CA_BUNDLE", "ca_bundle").map(|path| environment.path(path)),
            attempts_max: attempts_max.transpose()?,
        })
    }

    /// Uses `region` from now on. False if it was in use already.
    pub(crate) fn switch_region(&mut self, region: String) -> bool {
        let differs = last(&self.options, Key::Region).unwrap_or("us-east-1") != region;
        self.options.push((Key::Region, region));
        differs
    }
}

fn identity(environment: &Environment, profile: &Profile) -> Result<Identity, SettingsError> {
    if profile.is_named
        && let Some(identity) = profile.identity(environment)?
    {
        return Ok(identity);
    }
    if let Some(identity) = environment.web_identity()? {
        return Ok(identity);
    }
    match profile.identity(environment)? {
        Some(identity) => Ok(identity),
        None => environment.machine_role(),
    }
}

impl Environment {
    fn new(mut variables: BTreeMap<String, String>) -> Self {
        variables.retain(|_, value| !value.is_empty());
        let ours = variables
            .iter()
            .filter(|(name, _)| name.starts_with("AWS_"));
        let options = ours.filter_map(|(name, value)| {
            Some((
                name.to_ascii_lowercase().parse::<Key>().ok()?,
                value.clone(),
            ))
        });
        let options = options.collect();
        Self { variables, options }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    fn option(&self, key: Key) -> Option<&str> {
        last(&self.options, key)
    }

    /// Expands a leading `~/`.
    fn path(&self, text: &str) -> PathBuf {
        match (text.strip_prefix("~/"), self.get(HOME_VARIABLE)) {
            (Some(rest), Some(home)) => Path::new(home).join(rest),
            _ => text.into(),
        }
    }

    fn identity(&self, source: &str, keys: &[Key]) -> Identity {
        Identity {
            source: source.to_owned(),
            options: present(keys.iter().map(|key| (*key, self.option(*key)))),
        }
    }

    fn keys(&self) -> Result<Option<Identity>, SettingsError> {
        if is_true(self.option(Key::SkipSignature)) {
            return Ok(Some(self.identity("none (AWS_SKIP_SIGNATURE)", &[])));
        }
        let keys = [Key::AccessKeyId, Key::SecretAccessKey, Key::Token];
        match keys.map(|key| self.option(key)) {
            [None, None, _] => Ok(None),
            [Some(_), Some(_), _] => {
                let source = "the environment (AWS_ACCESS_KEY_ID)";
                Ok(Some(self.identity(source, &keys)))
            }
            _ => Err(SettingsError(
                "the credentials in the environment are incomplete: set both AWS_ACCESS_KEY_ID and \
                 AWS_SECRET_ACCESS_KEY, or neither"
                    .into(),
            )),
        }
    }

    fn web_identity(&self) -> Result<Option<Identity>, SettingsError> {
        let keys = [Key::WebIdentityTokenFile, Key::RoleArn];
        match keys.map(|key| self.option(key)) {
            [None, _] => Ok(None),
            [Some(_), Some(role)] => {
                let source = format!("the web identity for {role} (AWS_WEB_IDENTITY_TOKEN_FILE)");
                Ok(Some(self.identity(&source, &keys)))
            }
            [Some(_), None] => Err(SettingsError(
                "AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN".into(),
            )),
        }
    }

    fn machine_role(&self) -> Result<Identity, SettingsError> {
        const CONTAINER: &str = "the container's role";
        let refuse = |reason: &str| Err(SettingsError(reason.to_owned()));
        if self.option(Key::RoleArn).is_some() {
            return refuse(
                "AWS_ROLE_ARN is set without AWS_WEB_IDENTITY_TOKEN_FILE, and a role can be assumed \
                 only with a web identity",
            );
        }
        if self.option(Key::ContainerCredentialsRelativeUri).is_some() {
            return Ok(self.identity(CONTAINER, &[Key::ContainerCredentialsRelativeUri]));
        }
        let keys = [
            Key::ContainerCredentialsFullUri,
            Key::ContainerAuthorizationTokenFile,
        ];
        match keys.map(|key| self.option(key)) {
            [Some(_), Some(_)] => Ok(self.identity(CONTAINER, &keys)),
            [Some(_), None] => refuse(
                "AWS_CONTAINER_CREDENTIALS_FULL_URI is supported only together with \
                 AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            ),
            [None, _] if is_true(self.get("AWS_EC2_METADATA_DISABLED")) => refuse(
                "no AWS credentials were found in the environment or in a profile, and \
                 AWS_EC2_METADATA_DISABLED rules out the instance role",
            ),
            [None, _] => {
                let source = "the instance role (the environment and the profile have none)";
                Ok(self.identity(source, &[]))
            }
        }
    }
}

impl Profile {
    fn load(environment: &Environment, read: ReadFile<'_>) -> Result<Self, SettingsError> {
        let file = |variable: &str, default: &str| {
            let path = environment.path(environment.get(variable).unwrap_or(default));
            let sections = profiles::parse(&read(&path)?.unwrap_or_default()).map_err(|line| {
                let path = path.display();
                SettingsError(format!(
                    "{path}, line {line}: expected [section] or key = value"
                ))
            })?;
            Ok::<_, SettingsError>((path, sections))
        };
        let (config_path, mut config) = file("AWS_CONFIG_FILE", "~/.aws/config")?;
        let (credentials_path, mut credentials) =
            file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")?;
        let named = environment.get("AWS_PROFILE");
        let named = named.or(environment.get("AWS_DEFAULT_PROFILE"));
        let name = named.unwrap_or("default");
        let sections = [
            config.remove("default").filter(|_| name == "default"),
            config.remove(&format!("profile {name}")),
            credentials.remove(name),
        ];
        if name != "default" && sections.iter().all(Option::is_none) {
            return Err(SettingsError(format!(
                "the AWS profile {name:?} is in neither {} nor {}",
                config_path.display(),
                credentials_path.display()
            )));
        }
        let mut keys = Section::new();
        for section in sections.into_iter().flatten() {
            // A secret or a token belongs to the key of its own section.
            if section.contains_key("aws_access_key_id") {
                keys.retain(|key, _| key != "aws_secret_access_key" && key != "aws_session_token");
            }
            keys.extend(section);
        }
        let services = keys.get("services");
        let services = services.and_then(|name| config.remove(&format!("services {name}")));
        Ok(Self {
            name: name.to_owned(),
            is_named: named.is_some(),
            keys,
            services: services.unwrap_or_default(),
        })
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.keys.get(key).map(String::as_str)
    }

    /// `None` if the profile says nothing about credentials.
    fn identity(&self, environment: &Environment) -> Result<Option<Identity>, SettingsError> {
        let source = format!("the profile {:?}", self.name);
        let unsupported = |key: &str, what: &str| {
            SettingsError(format!(
                "{source} uses {what} ({key}), which is not supported; put its credentials into the \
                 environment with 'aws configure export-credentials --format env', or set \
                 AWS_PROFILE to another profile"
            ))
        };
        let (role, token_file) = (self.get("role_arn"), self.get("web_identity_token_file"));
        if let (Some(_), Some(file)) = (role, token_file) {
            let file = environment.path(file);
            let options = present([
                (Key::RoleArn, role),
                (Key::WebIdentityTokenFile, file.to_str()),
                (Key::RoleSessionName, self.get("role_session_name")),
            ]);
            return Ok(Some(Identity { source, options }));
        }
        if let Some((key, what)) = UNSUPPORTED.iter().find(|(key, _)| self.get(key).is_some()) {
            return Err(unsupported(key, what));
        }
        let id = self.get("aws_access_key_id");
        let secret = self.get("aws_secret_access_key");
        match (id, secret) {
            (Some(_), Some(_)) => {
                let options = present([
                    (Key::AccessKeyId, id),
                    (Key::SecretAccessKey, secret),
                    (Key::Token, self.get("aws_session_token")),
                ]);
                Ok(Some(Identity { source, options }))
            }
            _ if self.get("credential_process").is_some() => {
                Err(unsupported("credential_process", "an external program"))
            }
            (None, None) if token_file.is_none() => Ok(None),
            _ => Err(SettingsError(format!(
                "{source} is incomplete: it needs aws_access_key_id and aws_secret_access_key, or \
                 web_identity_token_file and role_arn"
            ))),
        }
    }
}

fn check_endpoint(options: &Options) -> Result<(), SettingsError> {
    let Some(endpoint) = last(options, Key::S3Endpoint).or(last(options, Key::Endpoint)) else {
        return Ok(());
    };
    let allows_http = is_true(last(options, Key::Client(ClientConfigKey::AllowHttp)));
    let uri = endpoint.parse::<http::Uri>().ok();
    let reason = match uri.as_ref().and_then(http::Uri::scheme_str) {
        Some("https") => return Ok(()),
        Some("http") if allows_http => return Ok(()),
        Some("http") => "is not encrypted: set AWS_ALLOW_HTTP=true to use it anyway",
        _ => "is not a URL that starts with https:// or http://",
    };
    Err(SettingsError(format!("the S3 endpoint {reason}")))
}

fn present<'a>(options: impl IntoIterator<Item = (Key, Option<&'a str>)>) -> Options {
    let options = options.into_iter();
    options
        .filter_map(|(key, value)| Some((key, value?.to_owned())))
        .collect()
}

fn last(options: &Options, key: Key) -> Option<&str> {
    let found = options.iter().rfind(|(other, _)| *other == key);
    found.map(|(_, value)| value.as_str())
}

/// The spellings that `object_store` accepts.
fn is_true(value: Option<&str>) -> bool {
    let value = value.unwrap_or_default().to_ascii_lowercase();
    ["1", "true", "on", "yes", "y"].contains(&value.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "\u{feff}# comment\r
[default]\r
region = eu-west-1\r
[profile  work] ; comment
  Region=ap-south-1
  ca_bundle = ~/ca.pem
  services = local
  s3 =
    region = nested
[services local]
s3 =
  endpoint_url = https://store.test
[profile sso]
sso_session = company
[profile role]
role_arn = arn:role
source_profile = work
[profile process]
credential_process = /bin/false
[profile half]
aws_access_key_id = HALF
[profile web]
role_arn = arn:web
web_identity_token_file = /token
[profile bare]
region = eu-north-1
";
    const WORK: &str = "[work]\naws_access_key_id = WORK\naws_secret_access_key = a=b\n";
    const DEFAULT: &str = "[default]\naws_access_key_id=DEFAULT\naws_secret_access_key=s\n";
    const KEYS: &str = "AWS_ACCESS_KEY_ID=ENV AWS_SECRET_ACCESS_KEY=s";
    const WEB: &str = "AWS_WEB_IDENTITY_TOKEN_FILE=/token AWS_ROLE_ARN=arn:env";

    fn choose(variables: &str, config: &str, credentials: &str) -> Result<Settings, SettingsError> {
        let pairs = variables.split_whitespace().chain(["HOME=/home"]);
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        let variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Settings::choose(variables.collect(), &|path| {
            Ok(match path.to_str() {
                Some("/home/.aws/config") => Some(config.to_owned()),
                Some("/home/.aws/credentials") => Some(credentials.to_owned()),
                Some("/other") => Some(WORK.replace("WORK", "OTHER")),
                _ => None,
            })
        })
    }

    /// The values of the options that select an identity.
    fn identity_of(variables: &str, credentials: &str) -> String {
        let settings = choose(variables, CONFIG, credentials).unwrap();
        let values = IDENTITY_KEYS.map(|key| last(&settings.options, key));
        values.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_first_configured_source_gives_the_identity() {
        let both = format!("{WORK}{DEFAULT}");
        let of = |variables: &str| identity_of(variables, &both);
        assert_eq!(of(""), "DEFAULT s");
        assert_eq!(of("AWS_ACCESS_KEY_ID= AWS_PROFILE="), "DEFAULT s");
        assert_eq!(of("AWS_PROFILE=work"), "WORK a=b");
        assert_eq!(
            of("AWS_PROFILE=work AWS_SHARED_CREDENTIALS_FILE=/other"),
            "OTHER a=b"
        );
        assert_eq!(of("AWS_PROFILE=web"), "/token arn:web");
        assert_eq!(of(WEB), "/token arn:env");
        assert_eq!(of(&format!("{WEB} AWS_PROFILE=work")), "WORK a=b");
        for profile in ["work", "sso", "absent"] {
            assert_eq!(of(&format!("{KEYS} AWS_PROFILE={profile}")), "ENV s");
        }
    }

    #[test]
    fn machine_roles_are_used_when_nothing_else_is_configured() {
        for (variables, config) in [("", ""), ("", CONFIG), ("AWS_PROFILE=bare", CONFIG)] {
            let settings = choose(variables, config, "").unwrap();
            assert!(settings.source.contains("instance role"));
            assert_eq!(identity_of(variables, ""), "");
        }
        assert_eq!(
            identity_of("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2", ""),
            "/v2"
        );
        let pod = "AWS_CONTAINER_CREDENTIALS_FULL_URI=u AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=f";
        assert_eq!(identity_of(pod, ""), "u f");
    }

    #[test]
    fn an_unusable_source_never_becomes_another_identity() {
        for (variables, cause) in [
            ("AWS_PROFILE=sso", "SSO"),
            ("AWS_PROFILE=role", "assumed role"),
            ("AWS_PROFILE=process", "credential_process"),
            ("AWS_PROFILE=half", "incomplete"),
            ("AWS_PROFILE=absent", "neither /home/.aws/config nor"),
            ("AWS_ACCESS_KEY_ID=x", "incomplete"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE=/token", "AWS_ROLE_ARN"),
            ("AWS_ROLE_ARN=arn", "web identity"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI=u", "TOKEN_FILE"),
            ("AWS_EC2_METADATA_DISABLED=true", "no AWS credentials"),
            (
                "AWS_PROFILE=work AWS_ENDPOINT_URL=http://h",
                "AWS_ALLOW_HTTP",
            ),
            ("AWS_PROFILE=work AWS_ENDPOINT_URL=h:9000", "not a URL"),
            ("AWS_PROFILE=work AWS_MAX_ATTEMPTS=0", "positive"),
        ] {
            let error = choose(variables, CONFIG, WORK).err().expect(variables);
            assert!(error.0.contains(cause), "{variables}: {error}");
        }
        let sso = choose("", "[default]\nsso_start_url = https://sso.test", "");
        assert!(sso.err().unwrap().0.contains("SSO"));
        let malformed = choose("", "", "[default]\nSECRET").err().unwrap().0;
        assert!(malformed.contains("credentials, line 2") && !malformed.contains("SECRET"));
    }

    #[test]
    fn the_environment_overrides_the_profile() {
        let option = |variables: &str, key| {
            let settings = choose(variables, CONFIG, WORK).unwrap();
            last(&settings.options, key)
                .map(str::to_owned)
                .unwrap_or_default()
        };
        assert_eq!(option(KEYS, Key::Region), "eu-west-1");
        assert_eq!(option("AWS_PROFILE=work", Key::Region), "ap-south-1");
        assert_eq!(option("AWS_DEFAULT_REGION=d", Key::Region), "d");
        assert_eq!(
            option("AWS_DEFAULT_REGION=d AWS_REGION=r", Key::Region),
            "r"
        );
        assert_eq!(
            option("AWS_PROFILE=work", Key::Endpoint),
            "https://store.test"
        );
        let variables = "AWS_PROFILE=work AWS_ENDPOINT_URL=https://e";
        assert_eq!(option(variables, Key::Endpoint), "https://e");
        let bundle = |variables| choose(variables, CONFIG, WORK).unwrap().ca_bundle;
        assert_eq!(bundle("AWS_PROFILE=work"), Some("/home/ca.pem".into()));
        assert_eq!(
            bundle("AWS_PROFILE=work AWS_CA_BUNDLE=/b"),
            Some("/b".into())
        );
    }
}
