//! Neo4j and Gremlin headers, edge lists and GraphML.

use serde_json::json;

use crate::formats::{Shell, counts};

#[tokio::test(flavor = "multi_thread")]
async fn neo4j_gremlin_and_json_files_load_together_in_any_order() {
    let shell = Shell::new().await;
    shell.write(
        "people.csv",
        "id:ID(Person)|:LABEL|speaks:STRING[]|x:IGNORE\n1|a;b|de;en|?\n",
    );
    shell.write("tags.csv", ":ID(Tag),label\n1,jazz\n");
    shell.write(
        "person_likes_tag_0.csv",
        ":START_ID(Person)|:END_ID(Tag)|since:LONG\n1|1|2020\n",
    );
    shell.write(
        "typed.csv",
        ":START_ID(Tag),:END_ID(Person),:TYPE\n1,1,names\n1,1,\n",
    );
    shell.write("v.csv", "~id,~label,runways:Int(single)\n1,airport,5\n");
    shell.write(
        "e.csv",
        "~id,~from,~to,~label,dist:int\n9,1,1,route,809\n10,1,gone,route,1\n",
    );
    shell.write("m", "{\"id\":\"j\",\"labels\":[\"old\"]}\n");
    shell.write("e", "{\"from\":\"j\",\"to\":\"1\"}\n");
    let files = "cites=e person_likes_tag_0.csv other=typed.csv e.csv people.csv Topic=tags.csv v.csv new=m";
    let summary = shell.json(0, &format!("engram import s --create {files}"));
    assert_eq!(counts(&summary), [4, 6, 0]);
    assert_eq!(summary["edges_with_missing_end"], 1);
    let memories = json!([
        ["1", "", ["airport"], {"runways": 5}],
        ["Person:1", "", ["a", "b"], {"id": "1", "speaks": ["de", "en"]}],
        ["Tag:1", "", ["Topic"], {"label": "jazz"}],
        ["j", "", ["new", "old"], {}],
    ]);
    assert_eq!(shell.memories("s").await, memories);
    let edges = json!([
        ["1", "route", "1", 1.0, 1.0, {"dist": 809}],
        ["1", "route", "gone", 1.0, 1.0, {"dist": 1}],
        ["Person:1", "likes", "Tag:1", 1.0, 1.0, {"since": 2020}],
        ["Tag:1", "names", "Person:1", 1.0, 1.0, {}],
        ["Tag:1", "other", "Person:1", 1.0, 1.0, {}],
        ["j", "cites", "1", 1.0, 1.0, {}],
    ]);
    assert_eq!(shell.edges("s").await, edges);
    shell.json(0, &format!("engram import s --replace {files}"));
    assert_eq!(shell.edges("s").await, edges, "--replace can be repeated");

    let import = "engram import placed --create --partitions 2 --colocate out --memories v.csv --edges e.csv";
    assert_eq!(counts(&shell.json(0, import)), [1, 2, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_list_creates_only_the_ends_that_are_missing() {
    let shell = Shell::new().await;
    shell.write("m", "id,content\n1,kept\n");
    shell.write(
        "e",
        "# a \"comment\r\n1\t007\r\n% more\r\n1  007 0.5\r\n2 2\r\n",
    );
    shell.json(0, "engram import s --create m");
    let before = shell.contents("s").await.0;
    let summary = shell.json(0, "engram import s r=e");
    assert_eq!(counts(&summary), [2, 3, 0]);
    assert_eq!(summary["ends_created"], 2);
    assert_eq!(shell.contents("s").await.0[1], before[0]);
    let edges = json!([
        ["1", "r", "007", 0.75, 2.0, {}],
        ["2", "r", "2", 1.0, 1.0, {}]
    ]);
    assert_eq!(shell.edges("s").await, edges);
    assert_eq!(
        shell.json(0, "engram import s r=e --replace")["ends_created"],
        0
    );
    assert_eq!(shell.edges("s").await, edges);

    assert_eq!(
        counts(&shell.json(0, "engram import both --create r=e m")),
        [3, 3, 0]
    );
    assert_eq!(shell.memories("both").await, shell.memories("s").await);
    assert_eq!(shell.edges("both").await, edges);
    assert_eq!(
        counts(&shell.json(1, "engram import strict --create --require-ends e m")),
        [1, 0, 3]
    );

    shell.write("table", "Source,Target\n1,2\n");
    for (number, (files, created)) in [("table", 2), ("table m", 0), ("table m --create-ends", 1)]
        .iter()
        .enumerate()
    {
        let summary = shell.json(0, &format!("engram import t{number} --create {files}"));
        assert_eq!(summary["ends_created"], *created, "{files}");
    }
}

#[test]
fn edges_are_read_as_other_tools_write_them() {
    let shell = Shell::offline();
    let edge = |more: serde_json::Value| {
        let mut edge = json!({"from": "a", "to": "b", "relation": "related"});
        edge.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        edge
    };
    let cases = [
        ("a b\nc d\n", "", json!({})),
        ("a;b;0,5\nb;c;1\n", "", json!({"weight": 0.5})),
        (
            "a b 7\nb c 0.5\n",
            "",
            json!({"properties": {"weight": 7.0}}),
        ),
        (
            "a b {'weight': 0.5, 'k': 'x,  y'}\nc d {}\n",
            "",
            json!({"weight": 0.5, "properties": {"k": "x,  y"}}),
        ),
        (
            "a knows b\n",
            "--no-header --column 2=relation --column 3=to",
            json!({"relation": "knows"}),
        ),
        ("\"from\" \"to\"\n\"a\" \"b\"\n", "", json!({})),
        (
            "Source,Target,Type,Label\na,b,Undirected,x\n",
            "",
            json!({"relation": "x"}),
        ),
        ("_start,_end,_type\na,b,R\n", "", json!({"relation": "R"})),
        (
            "from,to,source\na,b,crawler\n",
            "",
            json!({"properties": {"source": "crawler"}}),
        ),
    ];
    for (text, options, more) in cases {
        assert_eq!(shell.first(text, options), edge(more), "{text}");
    }
    assert_eq!(
        shell.json(0, "engram import s --dry-run f --undirected")["edges"],
        2
    );
    shell.write("f", "person friend\n1 2\n");
    shell.says(2, "engram import s --dry-run f", "--column NAME=from");
    shell.write("f", "from,to,weight\na,b,NaN\na,c,0.5\n");
    shell.says(1, "engram import s --dry-run f", "not a finite number");
}

const GRAPH: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
  <key id="l" for="node" attr.name="labelV" attr.type="string"/>
  <key id="z" for="all" attr.name="zip" attr.type="string"/>
  <key id="n" for="node" attr.name="n" attr.type="long"><default>4</default></key>
  <key id="f" for="node" attr.name="n" attr.type="double"/>
  <key id="g" for="node" yfiles.type="nodegraphics"/>
  <key id="w" for="edge" attr.name="weight" attr.type="double"/>
  <graph edgedefault="undirected">
    <edge source="007" target="b"><data key="w">0.5</data><data key="z">10115</data></edge>
    <node id="007">
      <data key="l">town</data><data key="z">a &amp; &#233;<![CDATA[<b>]]></data>
      <graph edgedefault="directed">
        <node id="b"><data key="f">1.5</data><data key="g"><y:S><y:NodeLabel>Bee</y:NodeLabel></y:S></data></node>
        <edge source="b" target="b"/>
      </graph>
    </node>
  </graph>
</graphml>"#;

#[tokio::test(flavor = "multi_thread")]
async fn graphml_keeps_types_defaults_and_directions() {
    let shell = Shell::new().await;
    shell.write("g", GRAPH);
    assert_eq!(
        counts(&shell.json(0, "gzip <g | engram import s --create -")),
        [2, 3, 0]
    );
    let memories = json!([
        ["007", "", ["town"], {"n": 4, "zip": "a & é<b>"}],
        ["b", "", [], {"n": 1.5, "caption": "Bee"}],
    ]);
    assert_eq!(shell.memories("s").await, memories);
    let edges = json!([
        ["007", "related", "b", 0.5, 1.0, {"zip": "10115", "weight": 0.5}],
        ["b", "related", "007", 0.5, 1.0, {"zip": "10115", "weight": 0.5}],
        ["b", "related", "b", 1.0, 1.0, {}],
    ]);
    assert_eq!(shell.edges("s").await, edges);
}

#[test]
fn broken_graphml_is_refused_with_its_cause() {
    let shell = Shell::offline();
    let entity = GRAPH.replace("<graphml", "<!DOCTYPE graphml [<!ENTITY e \"x\">]><graphml");
    let default = format!(
        "<key id=\"k\"><default>{}</default></key>",
        "x".repeat(1 << 20)
    );
    for (text, exit, cause) in [
        (GRAPH.replace("</graphml>", ""), 2, "truncated"),
        (
            GRAPH.replace("</edge>", "</node>"),
            2,
            "line 10: the XML is not well-formed",
        ),
        (entity.replace("town", "&e;"), 2, "the entity &e;"),
        (
            GRAPH.replace("town", &"<a>".repeat(100)),
            2,
            "nested more than",
        ),
        (
            GRAPH.replace("<edge source=\"b\"", "<hyperedge"),
            2,
            "<hyperedge>",
        ),
        (GRAPH.replace("graphml", "gexf"), 2, "not GraphML"),
        (GRAPH.replace("1.5", "many"), 1, "line 14: column \"n\""),
        (
            GRAPH.replace("key=\"w\"", "key=\"x\""),
            0,
            "the key \"x\" has no attr.type",
        ),
        (
            GRAPH.replace(
                "<graph edgedefault=\"undirected",
                &(default.repeat(5) + "<graph a=\""),
            ),
            2,
            "defaults of the keys",
        ),
    ] {
        shell.write("g", text);
        shell.says(exit, "engram import s --dry-run g", cause);
    }
}

/// Two nodes and three relationships, in one of APOC's layouts of GraphML.
fn apoc(layout: &str) -> String {
    let data = |key: &str, text: &str| format!(r#"<data key="{key}">{text}</data>"#);
    let node = |id: &str, labels: &str, more: &str| match layout {
        "tinkerpop" => format!(
            r#"<node id="{id}">{}{more}</node>"#,
            data("labelV", &labels[1..])
        ),
        "gephi" => {
            let own = data("TYPE", labels) + &data("label", "caption");
            format!(r#"<node id="{id}" labels="{labels}">{own}{more}</node>"#)
        }
        _ => format!(
            r#"<node id="{id}" labels="{labels}">{}{more}</node>"#,
            data("labels", labels)
        ),
    };
    let edge = |relation: &str, more: &str| {
        let (attribute, own) = match layout {
            "tinkerpop" => (String::new(), data("labelE", relation)),
            "gephi" => (
                format!(r#"label="{relation}""#),
                data("label", relation) + &data("TYPE", relation),
            ),
            _ => (format!(r#"label="{relation}""#), data("label", relation)),
        };
        format!(r#"<edge source="n0" target="n1" {attribute}>{own}{more}</edge>"#)
    };
    let keys = match layout {
        "tinkerpop" => "node:labelV edge:labelE",
        "gephi" => "node:labels node:TYPE edge:label edge:TYPE",
        _ => "node:labels edge:label",
    };
    let keys = keys
        .split(' ')
        .chain(["node:born", "edge:type", "edge:relation"]);
    let key = |(of, id)| format!(r#"<key id="{id}" for="{of}" attr.name="{id}"/>"#);
    [
        "<graphml>".to_owned(),
        keys.filter_map(|it| it.split_once(':')).map(key).collect(),
        r#"<graph id="G" edgedefault="directed">"#.to_owned(),
        node("n0", ":Person:Actor", &data("born", "1964")),
        node("n1", ":Movie", ""),
        edge("ACTED_IN", ""),
        edge("DIRECTED", &data("relation", "close")),
        edge("PAID", &data("type", "cash")),
        "</graph></graphml>".to_owned(),
    ]
    .concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_apoc_keep_labels_and_relationship_types() {
    let shell = Shell::new().await;
    let csv = "_id,_labels,born,_start,_end,_type,type,relation\n\
        n0,:Person:Actor,1964,,,,,\nn1,:Movie,,,,,,\n\
        ,,,n0,n1,ACTED_IN,,\n,,,n0,n1,DIRECTED,,close\n,,,n0,n1,PAID,cash,\n";
    let edges = json!([
        ["n0", "ACTED_IN", "n1", 1.0, 1.0, {}],
        ["n0", "DIRECTED", "n1", 1.0, 1.0, {"relation": "close"}],
        ["n0", "PAID", "n1", 1.0, 1.0, {"type": "cash"}],
    ]);
    for layout in ["plain", "gephi", "tinkerpop", "csv"] {
        shell.write(
            "f",
            if layout == "csv" {
                csv.to_owned()
            } else {
                apoc(layout)
            },
        );
        let import = format!("engram import {layout} --create f --column born=int");
        assert_eq!(counts(&shell.json(0, &import)), [2, 3, 0], "{layout}");
        let mut memories = json!([
            ["n0", "", ["Actor", "Person"], {"born": 1964}],
            ["n1", "", ["Movie"], {}],
        ]);
        for at in (0..2).filter(|_| layout == "gephi") {
            memories[at][3]["label"] = json!("caption");
        }
        assert_eq!(shell.memories(layout).await, memories, "{layout}");
        assert_eq!(shell.edges(layout).await, edges, "{layout}");
    }
    let warnings = shell.warnings(apoc("plain"), "--column label=relation");
    assert!(
        warnings.contains("--column born=int converts"),
        "{warnings}"
    );
}

#[test]
fn the_label_of_gephi_is_a_caption() {
    let shell = Shell::offline();
    let graph = r#"<graphml><key attr.name="label" attr.type="string" for="node" id="label"/>
        <key attr.name="Edge Label" attr.type="string" for="edge" id="edgelabel"/>
        <graph><node id="1"><data key="label">Smith; John</data></node></graph></graphml>"#;
    let expected = json!({"id": "1", "properties": {"label": "Smith; John"}});
    assert_eq!(shell.first(graph, ""), expected);
    let table = shell.first("Id,Label\n1,Smith; John\n", "");
    assert_eq!(
        table["properties"],
        json!({"Id": 1, "Label": "Smith; John"})
    );
    let labels = shell.first("Id,Label\n1,a;b\n", "--column Label=labels");
    assert_eq!(labels["labels"], json!(["a", "b"]));
}
