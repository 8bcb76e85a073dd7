//! `engram import` keeps every row, column and type of a graph's files.

use serde_json::{Value, json};

use super::rows;
use crate::shell::Shell;

const ACCOUNTS: &str = "name:ID,text,_id,:LABEL\na,rent,u1,Account\nb,,u2,Account\n";
const PAYMENTS: &str = ":START_ID,:END_ID,:TYPE,amount:int,due:date,weight:double\n";
const PAID: &str = "MATCH (:Account {_id: 'u1', text: 'rent'})-[r:PAID]->({name: 'b'}) \
                    RETURN r.amount, r.due, r.weight ORDER BY r.amount";

fn dry_run(shell: &Shell, exit: i32, file: &str, options: &str) -> Value {
    shell.write("f", file);
    shell.json(exit, &format!("engram import s --dry-run {options}"))
}

fn first_record(shell: &Shell, file: &str, options: &str) -> Value {
    dry_run(shell, 0, file, options)["files"][0]["first_record"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_stay_apart_and_are_stored_once() {
    let shell = Shell::new().await;
    shell.write("accounts.csv", ACCOUNTS);
    let import = async |payments: &str, options: &str| {
        shell.write("payments.csv", format!("{PAYMENTS}{payments}"));
        let line =
            format!("engram import s --create --partitions 4 payments.csv accounts.csv {options}");
        let summary = shell.json(0, &line);
        assert_eq!(
            [&summary["warnings"], &summary["empty_files"]],
            [&json!([]); 2]
        );
        let paid = rows(&shell, "s", PAID).await;
        let amounts = Value::from_iter(paid.as_array().unwrap().iter().map(|it| it[0].clone()));
        json!([summary["edges"], summary["edges_present"], amounts])
    };
    let january = "a,b,PAID,10,2024-01-31,0.5\na,b,PAID,20,,7\na,b,PAID,20,,7\n";
    assert_eq!(import(january, "").await, json!([3, 0, [10, 20, 20]]));
    assert_eq!(
        rows(&shell, "s", PAID).await[0],
        json!([10, {"$date": "2024-01-31"}, 0.5])
    );
    let relationships = shell.contents("s").await.1;
    assert_eq!(import(january, "").await, json!([0, 3, [10, 20, 20]]));
    assert_eq!(shell.contents("s").await.1, relationships);

    // Neither a later file nor Cypher takes the place of another payment.
    rows(
        &shell,
        "s",
        "MATCH (a {name: 'a'}), (b {name: 'b'}) CREATE (a)-[:PAID {amount: 30}]->(b)",
    )
    .await;
    let february = "a,b,PAID,40,,\na,b,PAID,20,,7\na,b,PAID,30,,\n";
    assert_eq!(
        import(february, "--equal-rows skip").await,
        json!([1, 2, [10, 20, 20, 30, 40]])
    );
    assert_eq!(
        import("a,b,PAID,11,,\n", "--replace").await,
        json!([1, 0, [11, 20, 20, 30, 40]])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_import_continues_without_a_question() {
    let shell = Shell::new().await;
    shell.write("payments", "from,to,amount\na,a,10\nb,b,20\n");
    shell.json(0, "engram space create s --partitions 4");
    let import = "XDG_STATE_HOME=$PWD/state engram import s PAID=payments --require-ends";
    for (source, exit, counts) in [("a", 1, [1, 0]), ("b", 0, [1, 1])] {
        shell.json(0, &format!("engram remember s payer --id {source}"));
        let summary = shell.json(exit, import);
        assert_eq!([&summary["edges"], &summary["edges_present"]], counts);
    }
    assert_eq!(shell.run("ls state/engram/imports").1, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_tables_keep_their_rows_columns_and_types() {
    let shell = Shell::new().await;
    shell.write("m", "id,text,due:date,Name\na,rent,2024-01-31,Ann\nb,,,\n");
    shell.write(
        "e",
        "from,to,amount,weight:float\na,b,10,0.5\na,b,20,0.25\na,b,20,0.25\n",
    );
    let json = |amount| json!({"from": "a", "to": "b", "properties": {"amount": amount}});
    shell.write("j", format!("{}\n{}\n", json(30), json(40)));
    shell.json(0, "engram space create s --partitions 4");
    let statement = "MATCH (a {id: 'a', text: 'rent', _content: 'rent', Name: 'Ann'})-[r:PAID]->() \
                     WHERE a.due < date('2024-02-01') RETURN r.amount, r.weight, r._weight ORDER BY r.amount";
    let expected = json!([
        [10, 0.5, 0.5],
        [20, 0.25, 0.25],
        [20, 0.25, 0.25],
        [30, null, 1.0],
        [40, null, 1.0]
    ]);
    for scope in ["--scope ann", ""] {
        for counts in [[5, 0], [0, 5]] {
            let summary = shell.json(
                0,
                &format!("cat j | engram import s m PAID=e PAID=- {scope}"),
            );
            assert_eq!([&summary["edges"], &summary["edges_present"]], counts);
            let found = shell.json(0, &format!("engram query s \"{statement}\" {scope}"));
            assert!(scope.is_empty() || found["rows"] == expected, "{found}");
        }
    }
    assert_eq!(
        rows(&shell, "s", &statement.replace("{id:", "{_id: 'a', id:")).await,
        expected
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_is_a_property_in_every_row_that_has_room_for_it() {
    let shell = Shell::new().await;
    let [long, longer] = [200_000, 300_000].map(|it| "x".repeat(it));
    shell.write("m", format!("id,text\na,rent\nb,{long}\nc,{longer}\n"));
    shell.json(0, "engram import s --create --partitions 4 m");
    let statement = "MATCH (n) RETURN size(n.text), size(n._content) ORDER BY n.id";
    assert_eq!(
        rows(&shell, "s", statement).await,
        json!([[4, 4], [200_000, 200_000], [null, 300_000]])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn weighted_rows_add_up_and_an_export_imports_whole_as_single_files() {
    let shell = Shell::new().await;
    let edges = async |space: &str| {
        let edges = shell.contents(space).await.1.into_iter();
        Value::from_iter(edges.map(|it| json!([it.weight, it.evidence, it.json_properties()])))
    };
    shell.write("e", "from,to,weight,by\na,b,0.25,x\na,b,0.75,x\na,b,1,y\n");
    for _ in 0..2 {
        shell.json(0, "engram import s --create --partitions 2 e");
        assert_eq!(
            edges("s").await,
            json!([[0.5, 2.0, {"by": "x"}], [1.0, 1.0, {"by": "y"}]])
        );
    }
    shell.write("e", "from,to,weight,by\na,b,0,y\n");
    shell.json(0, "engram import s e");
    let expected = json!([[0.5, 2.0, {"by": "x"}], [0.5, 2.0, {"by": "y"}]]);
    assert_eq!(edges("s").await, expected);
    for format in ["jsonl", "csv", "neo4j", "gremlin"] {
        shell.json(
            0,
            &format!("engram export s --format {format} --output-dir {format}"),
        );
        for _ in 0..2 {
            shell.json(
                0,
                &format!("engram import {format} --create --create-ends {format}/edges.*"),
            );
            assert_eq!(edges(format).await, expected, "{format}");
        }
    }
    let text = shell.run("cat neo4j/edges.csv").1;
    assert_eq!(text.matches("a,b,related,").count(), 2, "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_that_are_numbered_alike_do_not_replace_each_other() {
    let shell = Shell::new().await;
    shell.write("people", "id,name\n1,Ann\n2,Bob\n");
    shell.write("cities", "id,name\n1,Oslo\n");
    shell.write("homes", "person,city\n2,1\n");
    shell.write(
        "twice",
        "{\"id\":\"1\"}\n{\"id\":\"1\",\"content\":\"x\"}\n",
    );
    shell.json(0, "engram space create s --partitions 4");
    for options in ["", "--replace", "--dry-run"] {
        let import = format!("engram import s Person=people City=cities {options}");
        shell.says(
            2,
            &import,
            "people, line 2 and cities, line 2 are different memories",
        );
    }
    shell.says(
        2,
        "engram import s - <twice",
        "--replace, which keeps the last row",
    );
    assert_eq!(shell.contents("s").await.0, []);

    let ends = "--column person=from:Person --column city=to:City";
    shell.json(
        0,
        &format!("engram import s Person=people City=cities IN=homes --prefix-ids {ends}"),
    );
    let statement = "MATCH (p:Person {id: 2})-[:IN]->(c:City {id: 1}) RETURN p.name, c.name";
    assert_eq!(rows(&shell, "s", statement).await, json!([["Bob", "Oslo"]]));

    for scope in ["", "--scope ann"] {
        shell.json(0, &format!("engram import s Person=people {scope}"));
        shell.says(
            4,
            &format!("engram import s City=cities {scope}"),
            "--prefix-ids",
        );
        shell.says(0, &format!("engram get s 1 {scope}"), "Ann");
        shell.json(0, &format!("engram import s Person=people {scope}"));
        shell.json(0, &format!("engram import s City=cities --replace {scope}"));
        shell.says(0, &format!("engram get s 1 {scope}"), "Oslo");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_type_of_neo4j_admin_equals_its_value_in_cypher() {
    let shell = Shell::new().await;
    let vector = vec!["0.25"; 3_000].join(";");
    let columns = [
        ("untyped", "007", "'007'"),
        ("padded:string", " a ", "' a '"),
        ("empty:string", "\"\"", "''"),
        ("letter:char", "x", "'x'"),
        ("small:byte", "-3", "-3"),
        ("large:long", "9223372036854775807", "9223372036854775807"),
        ("whole:float", "2", "2.0"),
        ("endless:double", "-Infinity", "-1.0 / 0.0"),
        ("flag:boolean", "true", "true"),
        ("day:date", "2015-W30-2", "date('2015-07-21')"),
        (
            "clock:time{timezone:+02:00}",
            "10:30",
            "time('10:30+02:00')",
        ),
        ("wall:localtime", "10:30:01.5", "localtime('10:30:01.5')"),
        (
            "local:localdatetime",
            "2024-01-31 10:30",
            "localdatetime('2024-01-31T10:30')",
        ),
        (
            "at:datetime{timezone:Europe/Oslo}",
            "2024-07-01T10:30",
            "datetime('2024-07-01T10:30[Europe/Oslo]')",
        ),
        (
            "own:datetime{timezone:Europe/Oslo}",
            "2024-07-01T10:30Z",
            "datetime('2024-07-01T10:30Z')",
        ),
        ("wait:duration", "P1M2DT3S", "duration('P1M2DT3S')"),
        (
            "place:point{crs:WGS-84}",
            "\"{y:51.5, x:-0.1}\"",
            "point({latitude: 51.5, longitude: -0.1})",
        ),
        (
            "high:point{crs:WGS-84}",
            "\"{x:1, y:2, z:3, crs:'cartesian-3D'}\"",
            "point({x: 1, y: 2, z: 3})",
        ),
        ("words:string[]", "a; b;;c", "['a', ' b', '', 'c']"),
        ("none:int[]", "\"\"", "[]"),
        (
            "days:date[]",
            "2024-01-01;2024-01-02",
            "[date('2024-01-01'), date('2024-01-02')]",
        ),
        (
            "places:point[]",
            "\"{x:1,y:2};{x:3,y:4}\"",
            "[point({x: 1, y: 2}), point({x: 3, y: 4})]",
        ),
        (
            "embedding:float[]",
            vector.as_str(),
            "[i IN range(1, 3000) | 0.25]",
        ),
        ("confidence:int", "80", "80"),
        ("relation", "close", "'close'"),
        ("absent:string", "", "null"),
        ("secret:IGNORE", "x", "null"),
    ];
    let [headings, cells] = [columns.map(|it| it.0), columns.map(|it| it.1)].map(|it| it.join(","));
    shell.write("nodes.csv", format!(":ID,{headings}\nn,{cells}\n"));
    shell.write(
        "edges.csv",
        format!(":START_ID,:END_ID,{headings}\nn,n,{cells}\n"),
    );
    shell.json(0, "engram import s --create nodes.csv R=edges.csv");
    let entries = columns.iter().filter(|it| it.2 != "null");
    let entries =
        Vec::from_iter(entries.map(|it| format!("{}: {}", it.0.split(':').next().unwrap(), it.2)));
    let statement = format!(
        "MATCH (n)-[r:R]->() RETURN properties(n), properties(r), {{{}}}",
        entries.join(", ")
    );
    let found = rows(&shell, "s", &statement).await;
    assert_eq!([&found[0][0], &found[0][1]], [&found[0][2]; 2]);
    assert_eq!(found[0][0]["whole"], json!(2.0));
}

#[test]
fn ids_labels_and_lists_follow_neo4j_admin() {
    let shell = Shell::offline();
    for (file, options, expected) in [
        (
            "id:ID(Movie-ID),:LABEL\n1,A;B\n",
            "f",
            json!({"id": "Movie-ID:1", "labels": ["A", "B"], "properties": {"id": "1"}}),
        ),
        (
            "id:ID(G){label:L, id-type:long},Name\n1,x\n",
            "f",
            json!({"id": "G:1", "labels": ["L"], "properties": {"id": 1, "Name": "x"}}),
        ),
        (
            "n:ID\n1\n",
            "A:B=f --id-type integer",
            json!({"id": "1", "labels": ["A", "B"], "properties": {"n": 1}}),
        ),
        (
            "a:ID(G),b:ID(G)\naa,11\n",
            "f",
            json!({"id": "G:aa11", "labels": ["G"], "properties": {"a": "aa", "b": "11"}}),
        ),
        (
            ":ID,:LABEL,l:int[],b:byte[]\n1,A|B,1|2,-1|1\n",
            "f --array-separator '|'",
            json!({"id": "1", "labels": ["A", "B"], "properties": {"l": [1, 2], "b": {"$bytes": "/wE="}}}),
        ),
        (
            ":START_ID(G):int,:END_ID(G),:TYPE\naa11,2,T\n",
            "f",
            json!({"from": "G:aa11", "to": "G:2", "relation": "T"}),
        ),
        (
            ":ID, name\n1, \"a, b\"\n",
            "f",
            json!({"id": "1", "properties": {"name": "a, b"}}),
        ),
        (
            "Id,Text,due\n7,x,31.1.2024\n",
            "f --column due=date",
            json!({"id": "7", "content": "x", "properties": {"Id": 7, "Text": "x", "due": {"$date": "2024-01-31"}}}),
        ),
        (
            ":ID;price:double;l:double[];most:double\n1;1234,5;\"1.234;2\";inf\n",
            "f",
            json!({"id": "1", "properties": {"price": 1234.5, "l": [1.234, 2.0], "most": {"$float": "Infinity"}}}),
        ),
        (
            "~id,at:Date,tags:String[]\n1,2024-01-31T10:00:00Z,a\\;b;c\n",
            "f",
            json!({"id": "1", "properties": {"at": {"$datetime": "2024-01-31T10:00Z"}, "tags": ["a;b", "c"]}}),
        ),
        (
            "id,text\na,x\n",
            "f --column text=content",
            json!({"id": "a", "content": "x", "properties": {"id": "a"}}),
        ),
    ] {
        assert_eq!(first_record(&shell, file, options), expected, "{file}");
    }
    let twins = dry_run(&shell, 0, "name,:LABEL\nAnn,Person\nAnn,Person\n", "f");
    assert_eq!(twins["memories"], 2);

    shell.write("f", include_bytes!("../formats/pyarrow.parquet"));
    let parquet = shell.json(0, "engram import s --dry-run f --column large=skip");
    let properties = &parquet["files"][0]["first_record"]["properties"];
    assert_eq!(
        properties["at"],
        json!({"$datetime": "1969-12-31T23:59:58.500000001Z"})
    );
}

#[test]
fn a_bad_cell_is_named_by_its_file_line_and_column() {
    let shell = Shell::offline();
    shell.write("header.csv", ":ID,due:date\n");
    shell.write("part1.csv", "1,2024-01-31\n");
    let summary = dry_run(
        &shell,
        1,
        "2,2024-01-31\n3,2023-02-29\n",
        "header.csv,part1.csv,f",
    );
    let rejected = &summary["files"][1]["first_rejected"];
    assert_eq!(
        json!([summary["memories"], rejected["file"], rejected["line"]]),
        json!([2, "f", 2])
    );
    assert!(
        rejected["reason"].as_str().unwrap().contains("due:date"),
        "{rejected}"
    );
    let long = format!(
        ":START_ID,:END_ID,:TYPE\na,b,{0}\na,b,{0}\n",
        "T".repeat(105)
    );
    for (file, exit, expected) in [
        (
            ":ID,p:point\n1,{x:1}\n",
            1,
            "line 2: column \"p:point\": \"{x:1}\" is not a point",
        ),
        (":ID,l:int[]\n1,1;;2\n", 1, "a member without a value"),
        (":ID,l:int[]\n1,\"100,200\"\n", 1, "--array-separator ,"),
        (":ID,due:date\n1,31.01.2024\n", 1, "--column due=date"),
        (":ID,n:itn\n1,2\n", 0, "ends in no type of Neo4j 5"),
        (long.as_str(), 1, "line 3: a type joins two nodes"),
        (":ID,t:datetime{timezone:Mars}\n1,\n", 2, "the timezone of"),
        (":ID,:ACTION\n1,DELETE\n", 2, "\":ACTION\" is none of"),
    ] {
        shell.write("f", file);
        shell.says(exit, "engram import s --dry-run f", expected);
    }
    shell.says(
        2,
        "engram import s --dry-run --from . --partitions 2",
        "--partitions cannot be used",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_of_apoc_keep_their_relationships_and_properties() {
    let shell = Shell::new().await;
    let point = r#"{"crs":"wgs-84","latitude":59.9,"longitude":10.7,"height":null}"#;
    let quoted = point.replace('"', "\"\"");
    let nodes = format!(
        "\"0\",\":A:B\",\"u1\",\"[1,2]\",\"{quoted}\",\"x\",,,,\n\"1\",\"\",\"\",\"\",\"\",\"\",,,,\n"
    );
    let body = nodes + ",,,,,,\"0\",\"1\",\"PAID\",\"0.5\"\n,,,,,, 0, 1, PAID ,20.0\n";
    let plain = format!("_id,_labels,_id,list,place,text,_start,_end,_type,weight\n{body}");
    let typed = format!(
        "_id:id,_labels:label,_id,list:long,place:point,text,_start:id,_end:id,_type:label,weight:double\n{body}"
    );
    let edge = |weight: &str| {
        format!(
            r#"{{"type":"relationship","id":"7","label":"PAID","properties":{{"weight":{weight}}},"start":{{"id":"0"}},"end":{{"id":"1"}}}}"#
        )
    };
    let json = [
        format!(r#"{{"type":"node","id":"0","labels":["A","B"],"properties":{{"_id":"u1","list":[1,2],"place":{point},"text":"x"}}}}"#),
        r#"{"type":"node","id":"1"}"#.to_owned(),
        edge("0.5"),
        edge("20.0"),
    ]
    .join("\n");
    let graphml = format!(
        r#"<graphml><key id="list" for="node" attr.name="list" attr.type="long" attr.list="long"/>
        <key id="weight" for="edge" attr.name="weight" attr.type="double"/><graph edgedefault="directed">
        <node id="n0" labels=":A:B"><data key="_id">u1</data><data key="list">[1,2]</data><data key="place">{point}</data>
        <data key="text">x</data></node><node id="n1"/>
        <edge source="n0" target="n1" label="PAID"><data key="weight">0.5</data></edge>
        <edge source="n0" target="n1" label="PAID"><data key="weight">20.0</data></edge></graph></graphml>"#
    );
    let statement = "MATCH (a:A:B)-[r:PAID]->(b) RETURN a._id, a.list, a.place.latitude, a.text, keys(b), r.weight ORDER BY r.weight";
    let expected = json!([
        ["u1", [1, 2], 59.9, "x", [], 0.5],
        ["u1", [1, 2], 59.9, "x", [], 20.0]
    ]);
    for (space, file, options) in [
        ("plain", &plain, ""),
        ("typed", &typed, ""),
        ("json", &json, ""),
        ("graphml", &graphml, "--column place=point"),
    ] {
        shell.write("f", file);
        shell.json(
            0,
            &format!("cat f | engram import {space} --create - {options}"),
        );
        assert_eq!(rows(&shell, space, statement).await, expected, "{space}");
    }
}
