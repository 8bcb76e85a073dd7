//! Runs one scenario with one release of neo4rs, and panics if an answer is wrong.
//!
//! Usage: `neo4rs-scenarios RELEASE SCENARIO URI DATABASE USER PASSWORD`

mod stable {
    use ::stable as neo4rs;

    async fn open(config: neo4rs::Config) -> Graph {
        Graph::connect(config).await.unwrap()
    }

    include!("scenarios.rs");
}

mod next {
    use ::next as neo4rs;

    async fn open(config: neo4rs::Config) -> Graph {
        Graph::connect(config).unwrap()
    }

    include!("scenarios.rs");
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [release, scenario, uri, database, user, password] = &arguments[..] else {
        panic!("expected RELEASE SCENARIO URI DATABASE USER PASSWORD");
    };
    match release.as_str() {
        "0.8" => stable::run(scenario, uri, database, user, password).await,
        "0.9" => next::run(scenario, uri, database, user, password).await,
        _ => panic!("there is no release {release}"),
    }
}
