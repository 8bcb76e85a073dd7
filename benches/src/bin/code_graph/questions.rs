//! Callers, impact and `reaches` on the real files.

use engram_benches::report::Figure;
use engram_client::types::{ListRequest, ReachesRequest};
use engram_code::query::CodeGraph;
use engram_code::schema::relation::CALLS;

use crate::generated::{await_reach_index, time_questions};
use crate::{Bench, p95};

pub async fn measure(bench: &mut Bench<'_>) -> anyhow::Result<()> {
    let space = bench.client.space("repo");
    // A listing is in the order of hashes, so its beginning is a random sample.
    let functions = space.list(ListRequest {
        filter: r#"property.kind in ("function", "method")"#.to_owned(),
        limit: bench.args.queries,
        ..Default::default()
    });
    let ids = Vec::from_iter(functions.await?.memories.into_iter().map(|it| it.id));
    anyhow::ensure!(!ids.is_empty(), "the files have no function");
    let (graph, mut next) = (CodeGraph::new(&bench.client, "repo"), ids.iter().cycle());
    time_questions(bench, &graph, " in real files", || {
        next.next().cloned().unwrap_or_default()
    })
    .await?;

    let request = |from: &str, to: &str| ReachesRequest {
        from: from.to_owned(),
        to: to.to_owned(),
        relations: vec![CALLS.to_owned()],
        ..Default::default()
    };
    let building = await_reach_index(bench, request(&ids[0], &ids[0])).await?;
    let name = "Reachability index of real files in s";
    bench.figures.push(Figure::new(
        name,
        building / 1e3,
        "from the first question".to_owned(),
    ));
    let (mut millis, mut reached) = (Vec::new(), 0);
    for (from, other) in ids.iter().zip(ids.iter().rev()) {
        // Two random functions are hardly ever connected, so each is also asked about what it calls.
        let callees = graph.callees(from, 1).await?.callees;
        for to in callees.iter().map(|it| &it.item.id).chain([other]) {
            let began = bench.now();
            let answer = space.reaches(request(from, to)).await?;
            millis.push(bench.millis_since(began));
            anyhow::ensure!(
                answer.indexed && (answer.reaches || to == other),
                "{from} and {to}: {answer:?}"
            );
            reached += u32::from(answer.reaches);
        }
    }
    let remark = format!("{reached} pairs connected; all from the index");
    bench
        .figures
        .push(p95("Reaches in real files", millis, &remark).at_most(1_000.0));
    Ok(())
}
