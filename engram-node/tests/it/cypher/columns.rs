//! Statements that read columns in batches answer as they do row by row, and a commit validates what they have read.

use engram_client::{SpaceClient, types as v1};
use rand::prelude::*;
use serde_json::{Value, json};

use super::support::{Ask, Node, associate, dissociate, edge, memory, table};
use crate::rig::LIMIT;

/// It takes no shortcut of the executor, and uses one thread.
const ROW_BY_ROW: &str = "CYPHER batches=off";

/// More than a batch, and than the first page of a scan.
const NODES: usize = 700;
const SCOPED_NODES: usize = 60;

/// Values for the number `i`. Batches compute on all of the first kind, and leave the second to the evaluator.
const PLAIN: &str = "[1, 1.0, 0, -0.0, 2.5, -7, 9007199254740993, 9007199254740992.0, 'a', '', true, false, null][i % 13]";
const ANY: &str = "[1, 'a', null, [1, 2], [0.5], date('2024-02-29'), 0.0 / 0.0, -1.0 / 0.0, {x: 1.5}, 2.0, []][i % 11]";

/// Two are the same instant.
const TIMES: &str = "[datetime('2024-01-01T00:30+01:00'), datetime('2023-12-31T23:30Z'), datetime('1960-05-05T01:00-03:30'),
    date('2024-02-29'), date('1969-12-31'), localdatetime('1969-12-31T23:59'), null, null][i % 8]";
const LISTS: &str = "[['a', 'é'], [], [1, 2, -7], null, [true]][i % 5]";

/// A grammar of statements. Each `#name` stands for one of its choices, and uses only rules below its own.
const RULES: &[(&str, &[&str])] = &[
    (
        "#statement",
        &[
            "#match #result",
            "#match WHERE #condition #result",
            "#match WITH * WHERE #condition #result",
        ],
    ),
    (
        "#match",
        &[
            "MATCH (a#label) WITH a, a AS b, a AS r",
            "MATCH (a#label)#hop(b#label)",
            "MATCH (a#label)#hop(b)",
            "MATCH (a {n: 0})-[r]-(b#label)",
            "MATCH (a#label)#hop(b {g: 2})",
            "MATCH (a {g: 3})-[:S]-()#hop(b#label)",
            "MATCH (a:A)-[r:S]->(b)-[:R|S]-(a)",
            "MATCH (a:B)-[r:S]->(b)-[:R|S]->()-[:R|HUB]->(a)",
            "MATCH (a#label) OPTIONAL MATCH (a)#hop(b#label)",
            "MATCH (a:B) OPTIONAL MATCH (a)-[r:S]->()-[:R|S]->(b:A)",
            "UNWIND [0, 3, null, 30, 3] AS i MATCH (a {n: i})#hop(b#label)",
            "MATCH (a:A) WITH a, a.text AS t ORDER BY a.n LIMIT 90 OPTIONAL MATCH (a)#hop(b) WHERE b.text > t WITH a, r, b",
            "MATCH (a:B)-[r:R]->()#path(b#label)",
            "MATCH (a:B) OPTIONAL MATCH (a)#hop(b) WHERE #risky > 1 WITH a, r, b",
            "MATCH (a:B) OPTIONAL MATCH (a)-[r:R]->()#path(b) WHERE #risky < 2 WITH a, r, b",
            "MATCH (b {n: 2}), (a:B) WITH a, b LIMIT 200 MATCH (b)<-[:R]-(#label)#hop(a)",
            "MATCH (b {n: 6}) WITH b, b AS r LIMIT 1 MATCH (a#label)",
        ],
    ),
    (
        "#result",
        &[
            "RETURN #value AS x, #value AS y",
            "RETURN a, r, #risky AS x LIMIT #limit",
            "RETURN DISTINCT #value AS x",
            "RETURN #value AS x, count(*)",
            "RETURN #aggregate AS x, #aggregate AS y",
            "RETURN #value AS x, b.g, #aggregate AS y",
            "RETURN a.n, b.n ORDER BY #value #order LIMIT #limit",
            "RETURN b.g AS x, a.n AS y, r.g ORDER BY x #order, y LIMIT #limit",
            "RETURN b.n, #value AS x ORDER BY a.g #order, x #order SKIP 2 LIMIT #limit",
            "WITH a, #value AS x, #number AS y WHERE y > 1 RETURN a.n, x, y LIMIT #limit",
        ],
    ),
    (
        "#counter",
        &[
            "MATCH (#label)#hop(#label) RETURN count(*)",
            "MATCH ()-[r#types]->() RETURN count(r)",
            "MATCH (a#label)#hop() RETURN a.plain, count(*)",
            "MATCH (a#label) OPTIONAL MATCH (a)#hop() RETURN a.g, count(*)",
            "MATCH ()-[:R]->(a#label)-[:S]-() RETURN count(*)",
            "MATCH (a:B)-[:S]->(b#label)-[:R]->(:A) OPTIONAL MATCH (b)#hop(:B) RETURN a.g, count(*)",
            "MATCH (a:B)-[:S]-()#hop(#label) RETURN a.g, count(*)",
        ],
    ),
    (
        "#aggregate",
        &[
            "count(*)",
            "count(DISTINCT b)",
            "count(DISTINCT r)",
            "count(#value)",
            "count(DISTINCT #value)",
            "sum(#number)",
            "sum(#risky)",
            "avg(DISTINCT #number)",
            "min(#value)",
            "max(#value)",
            "collect(DISTINCT #value)",
        ],
    ),
    (
        "#condition",
        &[
            "#test",
            "#test AND #test",
            "#test OR #test",
            "NOT (#test XOR #test)",
        ],
    ),
    (
        "#test",
        &[
            "#value #compare #value",
            "#number #compare 2",
            "#risky #compare 1",
            "a.plain #compare 1.0",
            "20 < a.n <= 24",
            "b.g IN [1, 2.0, null]",
            "#value IS NULL",
            "#value IS NOT NULL",
            "b.text STARTS WITH 'é1'",
            "a._content ENDS WITH '2'",
            "b.plain CONTAINS 'a'",
            "b:A",
            "coalesce(a.plain) IN range(-9, 9)",
            "a._embedding IS NULL",
            "EXISTS { (a)-[#types]-(#label) }",
            "NOT EXISTS { (a)-[:S]->(c) WHERE c.g > a.g }",
            "EXISTS { (b)-[:S]->(a) }",
            "a <> b",
        ],
    ),
    (
        "#value",
        &[
            "#number",
            "#number",
            "a.plain",
            "b.plain",
            "r.plain",
            "b.mixed",
            "r.mixed",
            "a.text",
            "a.v",
            "b._id",
            "b._content",
            "b._expires_at",
            "a.unused",
            "coalesce(b.plain, a.g)",
            "CASE a.g WHEN 2 THEN b.text WHEN 1 THEN 'one' END",
            "CASE WHEN b.g > 0 THEN 7 % b.g ELSE a.plain END",
            "toUpper(b.text)",
        ],
    ),
    // These fail for some rows.
    (
        "#risky",
        &[
            "100 / (a.n - 333)",
            "7 % b.g",
            "b.n * 13300000000000000",
            "a.plain - 1",
            "#number",
        ],
    ),
    (
        "#number",
        &[
            "a.n",
            "b.g",
            "r.g",
            "r._weight",
            "b._confidence",
            "a.n % 7 - b.g * 0.5",
            "sqrt(a.n)",
            "COUNT { (a)<-[#types]-() }",
            "vector.similarity.cosine(a._embedding, [0.3, 1.0])",
            "vector.similarity.cosine(b.v, [1.0, 0.3])",
            "vector.similarity.euclidean([2, 1], a.v)",
        ],
    ),
    ("#hop", &["-[r#types]->", "<-[r#types]-", "-[r#types]-"]),
    (
        "#path",
        &["-[:S*0..]->", "<-[:S*0..]-", "<-[:S*1..2]-", "-[:S*2..3]-"],
    ),
    ("#types", &["", ":R", ":S", ":S|R", ":S|Unused|S"]),
    ("#label", &["", "", ":All", ":A", ":B", ":A:B"]),
    ("#compare", &["=", "<>", "<", "<=", ">", ">="]),
    ("#order", &["ASC", "DESC"]),
    ("#limit", &["1", "5", "40"]),
];

/// Each is sure to meet a shortcut, which few random statements do.
const SHORTCUTS: &[&str] = &[
    "MATCH (a:All) RETURN a.n ORDER BY a.n #order LIMIT #limit",
    "MATCH (a:All) RETURN a.n, a.mixed AS x ORDER BY x #order SKIP 1 LIMIT #limit",
    "MATCH (a) WHERE NOT a.g = 1 RETURN a.n ORDER BY a.plain #order, a.text LIMIT 5",
    // A row that loses on the first key may still fail.
    "MATCH (a:All) RETURN coalesce(a.g, a.text), 9 / (a.n - 650), a.n % 50 AS k ORDER BY k DESC LIMIT 5",
    "MATCH (a:All) RETURN a.text, a.n AS n, a.n % 50 AS k ORDER BY k DESC, 9 % (n - 650) LIMIT 5",
    "MATCH (a:All) RETURN coalesce(a.g, a.text), a.n AS n, a.g AS k ORDER BY k #order, toInteger(n) LIMIT 5",
    "MATCH (a:All) WHERE date(a.at) #compare date('2023-12-31') RETURN date.truncate('month', a.at), count(*)",
    "MATCH (a) RETURN a.at, a.at.YEAR, a.at #compare datetime('2023-12-31T23:30Z'), min(id(a))",
    "MATCH (a) RETURN a.plain IN a.list, size(a.list), size(a.text), min(a.at), max(a.at), count(DISTINCT a.at)",
    "MATCH (a) RETURN labels(a) AS x, count(*) AS n UNION ALL MATCH (a) RETURN labels(a)[0] AS x, sum(a.n) AS n",
    "MATCH (a:B) RETURN COUNT { (a)-[:S]->()-[:S]-(c) WHERE c.g >= a.g }, EXISTS { (a)-[:S]->()-[:S]->(a) }",
    "MATCH (a:B) WHERE toUpper(a.text) CONTAINS 'É1' OR toLower(toString(a.plain)) IN ['a', ''] RETURN left(toUpper(a._content), 5), count(*)",
    "MATCH (a:B) OPTIONAL MATCH (a)-[r:R|S]->(b) RETURN type(r) = 'S', 'A' IN labels(b), (b:B|!A&All), count(*)",
    "MATCH (a:A)-[r]->(b) RETURN labels(a), type(r), labels(b), count(*)",
    "MATCH (a) RETURN a.g, sum(sqrt(a.n) * 10.0 ^ (a.n % 19)), max(a.plain), collect(DISTINCT a.text)",
    "MATCH (a) RETURN sum(CASE WHEN a.n % 300 = 299 THEN a.text ELSE 1 / (a.n - 333) END)",
    "MATCH (a) RETURN a.n ORDER BY coalesce(vector.similarity.cosine(a._embedding, [1, 9]), 0) DESC LIMIT 5",
    "MATCH (a:B)#path(b) RETURN a.n, b.n",
    "MATCH (a:B)#path(b) RETURN DISTINCT a.n, b.n",
    "MATCH (a:A) OPTIONAL MATCH (a)-[:S]->(b) WHERE 1 / (a.n - 300) = 0 RETURN a.n, b.n LIMIT #limit",
    "MATCH (a:A) OPTIONAL MATCH (a)-[:S]->(b) WHERE 1 / (a.n - 300) = 0 RETURN sum(a.plain - 1)",
    "MATCH (:B)-[:R]->(a) OPTIONAL MATCH (a)<-[:R]-(b) WHERE b.n % 50 = 2 RETURN a.n, b.n",
    "MATCH (a {n: 0})<-[:R]-(b)-[:R]->()<-[:R]-(c:B) WHERE NOT (b)-[:S]-(c) AND b <> c RETURN sum(c.n)",
    "MATCH ()-[r#types]->() RETURN count(r)",
    "MATCH (a)-[#types]-() RETURN a.g, count(*)",
    "MATCH (a:B), (b:All) WHERE b.n = a.plain RETURN a.n, b.n",
    "MATCH (a:B) RETURN a.n, COLLECT { MATCH (b:All {mixed: a.mixed, text: a.text}) RETURN b.n }",
    "MATCH (a:B) RETURN COLLECT { MATCH (b:All {text: a.text}) WHERE b.g > a.plain RETURN b.n }",
    "MATCH (a:B) RETURN COLLECT { MATCH (b:All {plain: a.plain}) WHERE b.n IN [a.n, 13] AND b.g IS NOT NULL RETURN b.n }",
];

/// Pairs with the same rows. The first takes a shortcut of the planner or the store, which `ROW_BY_ROW` takes too.
const EQUIVALENTS: &[[&str; 2]] = &[
    [
        "MATCH (a) WHERE a.plain >= 0 RETURN sum(a.n)",
        "MATCH (a) WHERE coalesce(a.plain, null) >= 0 RETURN sum(a.n)",
    ],
    [
        "MATCH (a:A:B) RETURN count(*)",
        "MATCH (a) RETURN sum(toInteger(a:A AND a:B))",
    ],
    [
        "MATCH (a {at: datetime('1960-05-05T01:00-03:30'), list: [1, 2, -7]}) RETURN count(*)",
        "MATCH (a) WHERE toInteger(last(split(a._id, 'm'))) % 40 = 2 RETURN count(*)",
    ],
    [
        "MATCH (a) WHERE a.n >= 5 AND a.g >= 4 RETURN sum(a.n)",
        "MATCH (a) WHERE a.n + 0 >= 5 AND a.g + 0 >= 4 RETURN sum(a.n)",
    ],
    [
        "MATCH (a) WHERE a.g IN [0, 1, 2, 3, 4] AND a.n < 50 RETURN collect(a.n)",
        "MATCH (a) WHERE a.g IN [0, 1, 2, 3, 4] AND a.n + 0 < 50 RETURN collect(a.n)",
    ],
    [
        "MATCH ()-[:S]->()-[:S]->() RETURN count(*)",
        "MATCH ()-[:S]->()-[:S]->() RETURN sum(1)",
    ],
    ["MATCH (a:A) RETURN count(*)", "MATCH (a:A) RETURN sum(1)"],
    [
        "MATCH (:B)-[:S]-()-[:S]-() RETURN count(*)",
        "MATCH (:B)-[:S]-()-[:S]-() RETURN sum(1)",
    ],
];

/// Its estimates come from samples of values and of edges.
const ESTIMATED: &str = "EXPLAIN MATCH (a:All)-[:R]-(b:A) WHERE a.n > 100 RETURN a";

/// What a transaction has written before it reads.
const WRITES: &[&str] = &[
    "MATCH (a:A) WHERE a.n < 9 SET a.g = 2.0, a.text = 'é1', a.n = 1000 - a.n, a:B REMOVE a:A, a.plain",
    "MATCH (a {_id: 'm0'}) CREATE (a)-[:S {g: 1}]->(b:All:A {_id: 'new', n: 5000, g: 2})-[:R]->(b)",
    "MATCH (a:All)-[r:S]->() WHERE a.n < 20 SET r.g = 9, r._weight = 0.5",
    "MATCH (a:All)-[r:S|R]->() WHERE a.n < 20 DELETE r",
    "MATCH (a:All) WHERE 1 < a.n < 7 DETACH DELETE a",
];

fn generate(rule: &str, random: &mut StdRng) -> String {
    let mut text = rule.to_owned();
    for &(name, choices) in RULES {
        while text.contains(name) {
            text = text.replacen(name, choices.choose(random).unwrap(), 1);
        }
    }
    text
}

/// Runs `change` for each number `i` of a list and its node `a`.
async fn for_each(space: &SpaceClient, numbers: &str, change: &str) {
    space
        .run(&format!(
            "UNWIND {numbers} AS i MATCH (a {{_id: 'm' + i}}) {change}"
        ))
        .await;
}

/// Adds the nodes with these numbers. `R` leads to three hubs, `S` has loops and parallels, and `HUB` leaves node 0.
async fn add(space: &SpaceClient, numbers: &str, size: usize) {
    let values = format!(
        "g: [0, 1, 2, 3, 4, 2.0, null][i % 7], plain: {PLAIN}, mixed: {ANY}, at: {TIMES}, list: {LISTS}"
    );
    let create = format!(
        "UNWIND {numbers} AS i
         CREATE (:All {{_id: 'm' + i, n: i, text: 'é' + (i % 23), v: [[1.0, i / 10.0], [0.5, 2.0], null][i % 3], {values}}})"
    );
    space.run(&create).await;
    let edge = |other: &str, pattern: &str| {
        format!(
            "MATCH (b {{_id: 'm' + ({other})}}) CREATE {pattern} SET r += {{{values}}}, r._weight = i % 5 / 4.0"
        )
    };
    let (square, out) = (format!("i * i % {size}"), "(a)-[r:S]->(b)");
    for (every, change) in [
        (2, "SET a:A, a._content = 'word' + (i % 9)".to_owned()),
        (
            5,
            "SET a:B, a._confidence = 0.3, a._embedding = [9.0, 1.0 + i]".to_owned(),
        ),
        (4, edge("i % 3", "(a)-[r:R]->(b)")),
        (3, edge(&square, out)),
        (10, edge(&square, out)),
        (1, "MATCH (b {_id: 'm0'}) CREATE (b)-[:HUB]->(a)".to_owned()),
    ] {
        for_each(
            space,
            &format!("[k IN {numbers} WHERE k % {every} = 0]"),
            &change,
        )
        .await;
    }
}

async fn change(space: &SpaceClient, size: usize, random: &mut StdRng) {
    let mut some = || format!("range({}, {size} - 1, 47)", random.random_range(1..47));
    for change in [
        "SET a.plain = a.g, a.g = i % 4, a:B REMOVE a:A, a.text",
        "CALL db.create.setNodeVectorProperty(a, 'v', [0.25, 1.0 + i])",
        "MATCH (a)-[r]-() SET r.plain = 'new', r._weight = 0.1 REMOVE r.g",
        "MATCH (a)-[r]->() DELETE r",
        "SET a._embedding = [1.0, 9.0 + i / 100.0]",
        "CREATE (a)-[:S {g: 1}]->(a)",
    ] {
        for_each(space, &some(), change).await;
    }
    let replaced = some();
    for_each(space, &replaced, "DETACH DELETE a").await;
    add(space, &format!("tail({replaced})"), size).await;
}

/// The rows with their tags, or the error. The statement begins at the same position in each mode.
async fn answer(asked: &impl Ask, mode: &str, text: &str) -> Result<Value, [String; 2]> {
    let text = format!("{mode:0$}\n{text}", ROW_BY_ROW.len());
    match Box::pin(asked.ask(text.as_str().into())).await {
        Ok(response) => Ok(table(&response, v1::Value::to_json)),
        Err(error) => Err([error.code, error.message]),
    }
}

/// As [`answer`], in a transaction that begins with another statement.
async fn answer_after(
    space: &SpaceClient,
    first: &str,
    mode: &str,
    text: &str,
) -> Result<Value, [String; 2]> {
    let transaction = space.begin().await.unwrap();
    transaction.run(first).await;
    let answer = answer(&transaction, mode, text).await;
    transaction.rollback().await.unwrap();
    answer
}

/// The deletions are few enough for the counters to be corrected. Some are loops.
async fn compare_counters_after_deletions(space: &SpaceClient) {
    let transaction = space.begin().await.unwrap();
    transaction
        .run("MATCH (a:All)-[r:S|R]->() WHERE a.n < 9 DELETE r")
        .await;
    for start in [
        "MATCH ()-[:S]->() RETURN",
        "MATCH (a {n: 0})-[]-() RETURN",
        "MATCH (a {n: 0})<-[:R]-() RETURN",
    ] {
        let [counted, summed] = ["count(*)", "sum(1)"].map(|it| format!("{start} {it}"));
        assert_eq!(
            transaction.rows(&counted).await,
            transaction.rows(&summed).await,
            "{counted}"
        );
    }
    transaction.rollback().await.unwrap();
}

/// Returns how many statements had rows. `pack` has the same graph in one partition. Without it, the space must be one
/// that transactions can write to.
async fn compare(
    space: &SpaceClient,
    pack: Option<&SpaceClient>,
    count: usize,
    random: &mut StdRng,
) -> usize {
    for [short, long] in EQUIVALENTS {
        assert_eq!(space.rows(short).await, space.rows(long).await, "{short}");
        if pack.is_none() {
            let transaction = space.begin().await.unwrap();
            transaction.run(WRITES.choose(random).unwrap()).await;
            assert_eq!(
                transaction.rows(short).await,
                transaction.rows(long).await,
                "after a write: {short}"
            );
            transaction.rollback().await.unwrap();
        }
    }
    if pack.is_none() {
        compare_counters_after_deletions(space).await;
    }
    let mut with_rows = 0;
    let rules = (0..count).map(|it| {
        if it % 5 == 4 {
            "#counter"
        } else {
            "#statement"
        }
    });
    for rule in rules.chain(SHORTCUTS.iter().copied()) {
        let text = generate(rule, random);
        let expected = answer(space, ROW_BY_ROW, &text).await;
        assert_eq!(
            answer(space, "", &text).await,
            expected,
            "in batches: {text}"
        );
        if pack.is_none() && random.random_bool(0.5) {
            let write = WRITES.choose(random).unwrap();
            assert_eq!(
                answer_after(space, write, "", &text).await,
                answer_after(space, write, ROW_BY_ROW, &text).await,
                "after {write}: {text}"
            );
        }
        if let Some(pack) = pack {
            assert_eq!(answer(pack, "", &text).await, expected, "in a pack: {text}");
        }
        match expected {
            Ok(rows) => with_rows += usize::from(rows != json!([])),
            // Only a row may fail. The statement must be valid.
            Err(_) => drop(space.run(&format!("EXPLAIN {text}")).await),
        }
    }
    with_rows
}

async fn estimate(space: &SpaceClient) -> f64 {
    space
        .run(ESTIMATED)
        .await
        .plan
        .last()
        .unwrap()
        .estimated_rows
}

/// Leaves three partitions, whose edges cross in their bases and in their deltas. Some have lost their target, and
/// others have found it again.
async fn split_and_change(node: &Node, space: &SpaceClient) {
    node.split("s", 3).await;
    space.run("MATCH ()-->() RETURN count(*)").await;
    for (id, n) in [("m1", 1), ("x", 900), ("y", 901)] {
        space
            .remember(memory(id, &["All", "A"], json!({"n": n, "g": 2})))
            .await
            .unwrap();
        for (from, to) in [(id, "m0"), ("m0", id), (id, "m1"), (id, "nobody")] {
            associate(space, edge(from, "R", to), 0.5).await;
        }
    }
    dissociate(space, edge("m0", "R", "y")).await;
    space.run(ESTIMATED).await;
    space.forget("m2").await.unwrap();
    space.run(ESTIMATED).await;
    for n in 3..20 {
        associate(space, edge(&format!("m{n}"), "R", "m4"), 0.5).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_give_the_rows_and_errors_of_running_row_by_row() {
    engram_cypher::share_small_scans();
    let factor = std::env::var("ENGRAM_CASES_FACTOR").ok();
    for seed in 0..factor.and_then(|it| it.parse().ok()).unwrap_or(1_u64) {
        let (node, random) = (Node::open().await, &mut StdRng::seed_from_u64(seed));
        let whole = node.create("s").await;
        add(&whole, &format!("range(0, {NODES} - 1)"), NODES).await;
        add(
            &whole.scope("small"),
            &format!("range(0, {SCOPED_NODES} - 1)"),
            SCOPED_NODES,
        )
        .await;
        // The next statement builds a base of the whole graph, which rankings need.
        let node = node.restart().await;
        let whole = node.with_deadline(LIMIT).space("s");
        whole.run("MATCH (a) RETURN count(a)").await;
        whole.create_branch("idea").await.unwrap();
        let (scope, branch) = (
            whole.scope("small"),
            node.with_deadline(LIMIT).space("s@idea"),
        );
        let (mut asked, mut with_rows) = (0, 0);
        for round in 0..2 {
            for (place, space, size, count) in [
                ("space", &whole, NODES, 15),
                ("scope", &scope, SCOPED_NODES, 50),
                ("branch", &branch, NODES, 5),
            ] {
                println!("seed {seed}, round {round}, {place}");
                change(space, size, random).await;
                if round > 0 {
                    // This leaves edges without a target, so degrees no longer come from counters.
                    space.forget("m1").await.unwrap();
                }
                with_rows += Box::pin(compare(space, None, count, random)).await;
                asked += count + SHORTCUTS.len();
            }
        }
        assert!(with_rows > asked / 2, "{with_rows} of {asked}");

        Box::pin(split_and_change(&node, &whole)).await;
        let path = node.db.at("s.pack");
        node.command(&format!("pack s {}", path.display()));
        let opened = engram_node::open_pack(&path).await.unwrap();
        let pack = opened.with_deadline(LIMIT).space("s");
        assert_eq!(estimate(&whole).await, estimate(&pack).await);
        Box::pin(compare(&whole, Some(&pack), 25, random)).await;
        Box::pin(compare(&scope, Some(&pack.scope("small")), 30, random)).await;
        node.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn profile_counts_the_rows_of_batches_threads_and_shortcuts() {
    engram_cypher::share_small_scans();
    let node = Node::open().await;
    let space = node.create("s").await;
    add(&space, &format!("range(0, {NODES} - 1)"), NODES).await;
    node.split("s", 3).await;
    space.run("MATCH (a) RETURN count(a)").await;
    let counts = async |prefix: &str, text: &str| {
        let plan = space.run(&format!("{prefix} PROFILE {text}")).await.plan;
        Vec::from_iter(plan.into_iter().map(|it| (it.name, it.rows.unwrap())))
    };
    for text in [
        "MATCH (a:All)-[:S]-(b)-[:R]-(c) WHERE c.n > a.n RETURN sum(c.n)",
        "MATCH (a:A) OPTIONAL MATCH (a)-[:S]->(b) RETURN a.n, b.n",
        "MATCH (a:All) RETURN sum(COUNT { (a)-[:S]->(b) WHERE b.n > 9 })",
    ] {
        assert_eq!(
            counts("", text).await,
            counts(ROW_BY_ROW, text).await,
            "{text}"
        );
    }
    let top = "MATCH (a:All) RETURN a.n ORDER BY a.n LIMIT 3";
    assert_eq!(counts(ROW_BY_ROW, top).await[0].1, NODES as u64);
    assert!(counts("", top).await[0].1 < 30);
    node.close().await;
}

const NEW_EDGE: &str = "MATCH (a:A {n: 30}), (b:B {n: 31}) CREATE (a)-[:R]->(b)";

/// A read, and writes that each change what it has read. They run in this order on one graph.
const READS: &[(&str, &[&str])] = &[
    (
        "MATCH (a:A) RETURN count(a)",
        &["CREATE (:A)", "MATCH (a:A {n: 1}) REMOVE a:A"],
    ),
    (
        "MATCH (a:A) RETURN sum(a.x)",
        &["MATCH (a:A {n: 30}) SET a.x = 1"],
    ),
    (
        "MATCH (a:A) WHERE a.n % 100 = 99 RETURN a.n",
        &["MATCH (a:A {n: 2}) SET a.n = 99"],
    ),
    (
        "MATCH (a:A) WHERE 10 <= a.n < 13 RETURN count(*)",
        &["MATCH (a:A {n: 11}) REMOVE a:A", "CREATE (:A {n: 12})"],
    ),
    (
        "MATCH (b:B) RETURN b.n ORDER BY b.n LIMIT 1",
        &["MATCH (b:B {n: 39}) SET b.n = -1"],
    ),
    (
        "MATCH ()-[r:R]->() RETURN count(r)",
        &[
            NEW_EDGE,
            "CREATE ()-[:R]->()",
            "MATCH (:A {n: 3})-[r]->() DELETE r",
        ],
    ),
    (
        "MATCH (a:A)-[:R]-() RETURN a.n, count(*)",
        &[NEW_EDGE, "MATCH (b:B {n: 4}) DETACH DELETE b"],
    ),
    (
        "MATCH (:A)-[:R]->(:B) RETURN count(*)",
        &["MATCH (b:B {n: 5}) REMOVE b:B"],
    ),
    (
        "MATCH (:A)-[r:R]->() RETURN sum(r.x), min(r._weight)",
        &[
            "MATCH (:A {n: 6})-[r]->() SET r.x = 1",
            "MATCH (:A {n: 6})-[r]->() SET r._weight = 0.5",
        ],
    ),
    (
        "MATCH (a:A) OPTIONAL MATCH (a)-[:NEW]->(b) RETURN b.n",
        &["MATCH (a:A {n: 7}) CREATE (a)-[:NEW]->()"],
    ),
    (
        "MATCH (a:A) WHERE NOT EXISTS { (a)-[:R]->(:B) } CREATE (:Lone)",
        &[
            "MATCH (b:B {n: 20}) REMOVE b:B",
            "MATCH (:A {n: 21})-[r]->() DELETE r",
        ],
    ),
    (
        "MATCH (a:A)-[:R]->(b)-[:R]->(a) RETURN a.n",
        &["MATCH (a:A {n: 8})-->(b) CREATE (b)-[:R]->(a)"],
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_through_batches_or_counters_conflicts_only_with_a_change_of_it() {
    let node = Node::open().await;
    let (space, mut wrong) = (node.create("s").await, Vec::new());
    space
        .run("UNWIND range(1, 40) AS n CREATE (:A {n: n})-[:R]->(:B {n: n})")
        .await;
    space.run("CREATE (:Other {x: 0})").await;
    let unrelated = "MATCH (o:Other) SET o.x = o.x + 1 CREATE (o)-[:OTHER]->(o)";
    for (read, related) in READS {
        let related = related.iter().map(|it| (*it, Some("TRANSACTION_CONFLICT")));
        for (write, expected) in related.chain([(unrelated, None)]) {
            let transaction = space.begin().await.unwrap();
            transaction.run(read).await;
            transaction.run("CREATE (:Found)").await;
            space.run(write).await;
            let code = transaction.commit().await.err().map(|it| it.code);
            if code.as_deref() != expected {
                wrong.push(format!("{read}, then {write}: {code:?}"));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_that_hashes_its_label_sees_the_rows_before_it() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("UNWIND range(0, 299) AS n CREATE (:A {n: n, first: n})")
        .await;
    // Each row moves its node to the key that the row 300 later looks for.
    let merge = "UNWIND range(0, 599) + [0, 0, 300.0] AS n MERGE (a:A {n: n})
                 ON MATCH SET a.n = n + 300 RETURN collect(coalesce(a.first, -1))";
    let firsts = Vec::from_iter((0..600).map(|it| it % 300).chain([-1; 3]));
    assert_eq!(space.rows(merge).await, json!([[firsts]]));
    let moved = "MATCH (a:A) WHERE a.n = coalesce(a.first, 0) + 600 RETURN count(a)";
    assert_eq!(space.rows(moved).await, json!([[301]]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_optional_match_from_the_same_node_in_all_rows_runs_once() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let star = "CREATE (h:Hub {id: 1}) WITH h UNWIND range(1, 200) AS n
                CREATE (h)-[:HAS]->(:Item), (h)-[:R]->()-[:R]->({k: n})";
    space.run(star).await;
    let text = "PROFILE MATCH (h:Hub {id: 1})-[:HAS]->(x)
                OPTIONAL MATCH (h)-[:R*1..3]->(m) WHERE m.k % 200 = 0 RETURN x, m.k";
    let answer = space.run(text).await;
    let work: u64 = answer.plan.iter().filter_map(|it| it.rows).sum();
    assert_eq!(answer.rows.len(), 200);
    assert!(work < 4_000, "{:?}", answer.plan);
    node.close().await;
}

#[test]
fn a_short_command_saves_the_columns_that_it_has_asked_for() {
    let shell = crate::shell::Shell::offline();
    let lines =
        (0..20_000).map(|n| format!("{{\"id\": \"n{n}\", \"content\": \"content number {n}\"}}\n"));
    shell.write("nodes.jsonl", String::from_iter(lines));
    shell.json(0, "engram space create s --partitions 1");
    shell.json(0, "engram import s nodes.jsonl");
    let is_saved = || {
        !shell
            .run("grep -rl --include '*.segment' 'content number 77' .")
            .1
            .is_empty()
    };
    assert!(!is_saved());
    shell.json(0, "engram query s 'RETURN 1'");
    assert!(is_saved());
}

#[test]
fn a_long_first_read_starts_again_on_the_columns() {
    let shell = crate::shell::Shell::offline();
    let lines = (0..9_000).map(|n| format!("{{\"id\": \"n{n}\", \"content\": \"c\"}}\n"));
    shell.write("nodes.jsonl", String::from_iter(lines));
    shell.json(0, "engram space create s --partitions 1");
    shell.json(0, "engram import s nodes.jsonl");
    let line = "engram query s 'MATCH (n) UNWIND range(1, 20) AS i RETURN count(n._content)'";
    assert_eq!(shell.json(0, line)["rows"], json!([[180_000]]));
}
