//! Files as users have them, through the readers and through `engram import` and `engram export`.

use std::io::Write as _;

use engram_client::types as v1;
use engram_import_export::formats::lines::{LINE_BYTES_MAX, Lines};
use engram_import_export::formats::npy::{NpyError, NpyReader};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::shell::Shell;

const MEMORIES: &str = r#"{"id":"a","content":"kettle 🫖","embedding":[3,4],"properties":{"n":1}}
{"id":"b","embedding":[1,0],"labels":["x"]}
"#;
const BARE: &str = "{\"id\":\"a\"}\n{\"id\":\"b\"}\n";
const EDGES: &str = "{\"from\":\"a\",\"to\":\"b\",\"relation\":\"r\"}\n";

impl Shell {
    async fn timeless(&self, space: &str) -> Vec<v1::Memory> {
        let memories = self.contents(space).await.0.into_iter();
        let timeless = |memory| v1::Memory {
            created_millis: 0,
            updated_millis: 0,
            ..memory
        };
        memories.map(timeless).collect()
    }
}

fn gzip(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes.as_ref()).unwrap();
    encoder.finish().unwrap()
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

fn npy(dtype: &str, fortran: bool, shape: &str, data: &[u8]) -> Vec<u8> {
    let order = if fortran { "True" } else { "False" };
    let dict = format!("{{'descr': '{dtype}', 'fortran_order': {order}, 'shape': {shape}, }}\n");
    let length = (dict.len() as u16).to_le_bytes();
    [
        b"\x93NUMPY\x01\x00".as_slice(),
        &length,
        dict.as_bytes(),
        data,
    ]
    .concat()
}

fn float64(shape: &str, values: &[f64]) -> Vec<u8> {
    let data: Vec<u8> = values
        .iter()
        .flat_map(|value| value.to_le_bytes())
        .collect();
    npy("<f8", false, shape, &data)
}

fn counts(summary: &Value) -> [u64; 3] {
    ["memories", "edges", "rejected"].map(|key| summary[key].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn pipes_and_gzip_load_on_every_path() {
    let shell = Shell::new().await;
    let rows = float64("(2, 2)", &[3.0, 4.0, 1.0, 0.0]);
    shell.write("m", MEMORIES);
    shell.write("bare", BARE);
    shell.write("e", EDGES);
    shell.write("v", &rows);
    shell.write("v.gz", gzip(&rows));
    let (first, second) = MEMORIES.split_at(10);
    shell.write(
        "members",
        [gzip(first), gzip(""), gzip(second), vec![0; 9]].concat(),
    );
    let scripts = [
        "engram import @ --create --memories <(cat m) --edges <(cat e)",
        "cat members | engram import @ --create --memories - --edges e",
        "<members engram import @ --create --memories - --edges e",
        "cat e | engram import @ --create --memories members --edges /dev/stdin",
        "engram import @ --create --memories <(cat bare) --embeddings <(cat v.gz) --edges e",
        "engram import @ --create --memories bare --embeddings v.gz --edges e",
        "mkfifo f g h; (cat bare >f; cat v >g; cat e >h) >/dev/null 2>&1 &
         engram import @ --create --memories f --embeddings g --edges h",
        "engram import @ --create --partitions 2 --colocate out --memories <(cat bare) \
         --embeddings <(cat v) --edges <(cat e)",
        "cat bare | engram import @ --create --dimension 2 --memories - --edges <(cat e)",
    ];
    for (number, script) in scripts.into_iter().enumerate() {
        let space = format!("s{number}");
        let summary = shell.json(0, &script.replace('@', &space));
        assert_eq!(counts(&summary), [2, 1, 0], "{script}");
        assert_eq!(summary["edges_with_missing_end"], 0, "{script}");
        let (memories, edges) = shell.contents(&space).await;
        assert_eq!((memories.len(), edges.len()), (2, 1), "{script}");
        let has_row =
            |memory: &v1::Memory| memory.id.ends_with('a') && memory.embedding == [0.6, 0.8];
        assert!(
            script.contains("--dimension 2 --memories -") || memories.iter().any(has_row),
            "{script}"
        );
    }
    shell.says(
        2,
        "cat m | engram import s0 --memories - --edges -",
        "only once",
    );
    shell.says(0, "engram import s0 --memories <(true)", "no records");

    shell.write("q.npy", float64("(2,)", &[1.0, 0.0]));
    shell.write(
        "q.gz",
        gzip(utf16("\u{feff}[[1, 0]]\r\n", u16::to_le_bytes)),
    );
    for file in ["q.npy", "<(cat q.npy)", "q.gz", "- <<<'[1,0]'"] {
        let answer = shell.json(
            0,
            &format!("engram recall s0 --limit 1 --vector-file {file}"),
        );
        assert!(
            answer.to_string().contains(r#""id":"b""#),
            "{file}: {answer}"
        );
    }
    shell.says(
        2,
        "engram remember s0 --id c text --vector-file - <<<'[]'",
        "0 components",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_files_give_the_result_of_the_clean_one() {
    let shell = Shell::new().await;
    shell.write("m", MEMORIES);
    shell.json(0, "engram import clean --create --memories m");
    let clean = shell.timeless("clean").await;
    assert_eq!(clean[0].content, "kettle 🫖");
    let objects: Vec<Value> = MEMORIES.lines().map(|line| line.parse().unwrap()).collect();
    let windows = format!("\u{feff}{}", MEMORIES.replace('\n', "\r\n"));
    let pandas = r#"{"id":"a","content":"kettle 🫖","embedding":[3,4],"labels":null,"properties":{"n":1,"m":null},"confidence":null}
{"id":"b","content":null,"embedding":[1,0],"embedding_model":null,"labels":["x"],"properties":null}"#;
    let variants: [Vec<u8>; 10] = [
        windows.clone().into(),
        utf16(&windows, u16::to_le_bytes),
        utf16(&windows, u16::to_be_bytes),
        MEMORIES.replace('\n', "\r").into(),
        MEMORIES.replace('\n', "\n \n\u{feff}").into(),
        json!(objects).to_string().into(),
        format!("{:#}", json!(objects)).into(),
        format!("{:#}\n{:#}\n", objects[0], objects[1]).into(),
        pandas.into(),
        pandas
            .replace(r#","confidence":null"#, "")
            .replace("null", "NaN")
            .into(),
    ];
    for (number, variant) in variants.into_iter().enumerate() {
        shell.write("m", variant);
        let summary = shell.json(0, &format!("engram import v{number} --create --memories m"));
        assert_eq!(counts(&summary), [2, 0, 0], "variant {number}");
        assert_eq!(
            shell.timeless(&format!("v{number}")).await,
            clean,
            "variant {number}"
        );
    }

    // A blank line has no row; a rejected line has one, also after --colocate has rewritten it.
    let long = "x".repeat(5 << 20);
    shell.write(
        "m",
        format!("\n{{\"id\":\"a\"}}\n\n{long}\n{{\"id\":\"b\"}}\n\n"),
    );
    shell.write("v", float64("(3, 1)", &[1.0, 2.0, 3.0]));
    shell.write("e", EDGES);
    for (space, options, line) in [
        ("rows", "", "m, line 4: the line is longer than"),
        (
            "placed",
            "--colocate out --edges e",
            "out/memories.jsonl, line 2: ",
        ),
    ] {
        let import = format!(
            "engram import {space} --create --metric l2 --memories m --embeddings v {options}"
        );
        shell.says(1, &import, line);
        let memories = shell.timeless(space).await;
        let b = memories.iter().find(|memory| memory.id.ends_with('b'));
        assert_eq!(b.unwrap().embedding, [3.0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_refused_with_its_cause_and_nothing_is_stored() {
    let shell = Shell::new().await;
    shell.write("bare", BARE);
    let zipped = gzip(MEMORIES);
    let mut flipped = zipped.clone();
    flipped[zipped.len() - 6] ^= 1;
    let two_rows = float64("(2, 1)", &[1.0, 2.0]);
    let (memories, rows) = ("--memories", "--memories bare --embeddings");
    let cases: [(&str, Vec<u8>, &str); 13] = [
        (
            memories,
            zipped[..zipped.len() - 12].into(),
            "gzip data is truncated",
        ),
        (memories, flipped, "gzip data is damaged"),
        (memories, gzip(gzip(&zipped)), "too many layers"),
        (memories, b"\x28\xb5\x2f\xfd".into(), "zstd"),
        (
            memories,
            "\n{\"id\":\"a\",\"embeding\":[1]}".into(),
            ", line 2: column 20: unknown field `embeding`",
        ),
        (
            memories,
            "name,content\na,b\n".into(),
            "line 1: no column is the id",
        ),
        (
            memories,
            "[{\"id\":\"a\"},\n{\"id\":".into(),
            "line 2: an element of the JSON array",
        ),
        (memories, "[{\"id\":\"a\"}".into(), "no closing bracket"),
        (memories, two_rows.clone(), "pass it as --embeddings"),
        (
            rows,
            float64("(3, 99999999999)", &[]),
            "its shape is [3, 99999999999]",
        ),
        (rows, npy("<f4", true, "(99999999999, 3)", &[]), "Fortran"),
        (
            rows,
            float64("(1, 1)", &[1.0]),
            "has 1 rows, but bare has 2",
        ),
        (
            rows,
            two_rows[..two_rows.len() - 1].into(),
            "only 1 are complete",
        ),
    ];
    for (option, bytes, cause) in cases {
        shell.write("f", bytes);
        for file in ["f", "<(cat f)"] {
            shell.says(
                2,
                &format!("engram import s --create {option} {file}"),
                cause,
            );
        }
    }
    assert!(shell.client().describe_space("s").await.is_err());
    shell.json(0, "engram space create s --dimension 1");

    shell.write("e", "");
    for (field, code) in [
        (
            r#""properties":{"n":["1",18446744073709551617]}"#,
            "INEXACT_INTEGER",
        ),
        (
            r#""properties":{"n":-123456789012345678901234567890}"#,
            "INEXACT_INTEGER",
        ),
        (r#""embedding":[NaN]"#, "NOT_FINITE"),
        (r#""confidence":NaN"#, "NOT_FINITE"),
        (r#""properties":{"n":-Infinity}"#, "NOT_FINITE"),
    ] {
        shell.write("f", format!("{{\"id\":\"a\",{field}}}"));
        for options in ["", "--colocate out --edges e"] {
            shell.says(
                4,
                &format!("engram import s --on-error stop --memories f {options}"),
                code,
            );
        }
    }
    shell.write(
        "f",
        r#"{"id":"a","content":"NaN","labels":NaN,"properties":{"n":9007199254740992}}"#,
    );
    shell.json(0, "engram import s --memories f");
    assert_eq!(shell.timeless("s").await[0].content, "NaN");
    shell.says(
        2,
        "engram import s --memories f --report f",
        "would overwrite",
    );
    shell.write("f", r#"{"id":"a","\u001b[2J":1}"#);
    shell.says(
        1,
        "engram import s --memories f",
        r"unknown field `\u{1b}[2J`",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_ends_are_counted_or_refused() {
    let shell = Shell::new().await;
    shell.write("m", BARE);
    let edge = |from, to| format!("{}\n", json!({ "from": from, "to": to, "relation": "r" }));
    shell.write(
        "e",
        [
            edge("a", "b"),
            edge("a", "x"),
            edge("y", "b"),
            edge("b", "a"),
        ]
        .concat(),
    );
    for (number, way) in ["", "--keep-times", "--colocate out"]
        .into_iter()
        .enumerate()
    {
        let import = format!("--create --dimension 2 --partitions 2 --memories m --edges e {way}");
        let summary = shell.json(0, &format!("engram import lax{number} {import}"));
        assert_eq!(
            (counts(&summary), &summary["edges_with_missing_end"]),
            ([2, 4, 0], &json!(2)),
            "{way}"
        );
        let summary = shell.json(
            1,
            &format!("engram import strict{number} --require-ends {import}"),
        );
        assert_eq!(counts(&summary), [2, 2, 2], "{way}");
        assert_eq!(shell.contents(&format!("strict{number}")).await.1.len(), 2);
    }
    // Ends from an earlier import exist, and so does the association without a target.
    shell.says(
        0,
        "engram import lax0 --edges e",
        "1 association has a missing end",
    );
    shell.write(
        "paid",
        r#"{"from":"y","to":"b","relation":"r","properties":{"n":1}}"#,
    );
    shell.says(
        1,
        "engram import lax0 paid",
        "the source \"y\" does not exist",
    );
    shell.json(0, "engram import stop --create --dimension 2 --memories m");
    let import = "engram import stop --edges e --require-ends --on-error stop";
    shell.says(
        4,
        import,
        "e, line 2: memory \"x\" does not exist (MISSING_END)",
    );
    assert_eq!(shell.contents("stop").await.1.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_printed_command_copies_settings_answers_and_times() {
    use v1::decay::{Exponential, Law, PowerLaw};
    let shell = Shell::new().await;
    let client = shell.client();
    let memory =
        |n: u32| json!({ "id": format!("m{n}"), "embedding": [0.1 + f64::from(n), 0.7, -0.3] });
    let memories: String = (0..20).map(|n| format!("{}\n", memory(n))).collect();
    shell.write("m", memories + "{\"id\":\"bare\",\"confidence\":0.3}");
    let edge = |to: &str, n: u32| {
        let (weight, confidence) = (f64::from(n % 7) / 7.0, 0.9 / f64::from(1 + n % 2));
        let edge = json!({ "from": "m0", "to": to, "relation": "r", "weight": weight, "confidence": confidence });
        format!("{edge}\n")
    };
    // The first has so much evidence that its lines span two batches.
    let heavy = (0..7_000).map(|n| edge("m1", n));
    let light = [edge("m2", 3), edge("bare", 5), edge("gone", 6)];
    shell.write("e", heavy.chain(light).collect::<String>());
    let laws = [
        (
            v1::Metric::L2,
            Law::Exponential(Exponential {
                half_life_millis: 60_000,
            }),
        ),
        (
            v1::Metric::Cosine,
            Law::PowerLaw(PowerLaw {
                scale_millis: 5_000,
                exponent: 0.3,
            }),
        ),
    ];
    for (number, (metric, law)) in laws.into_iter().enumerate() {
        let (name, copy) = (format!("original{number}"), format!("copy{number}"));
        let request = v1::CreateSpaceRequest {
            name: name.clone(),
            dimension: 3,
            metric: metric.into(),
            partitions: 2,
            replicas: 1,
            m: 12,
            ef_construction: 90,
            embedding_model: "it's a model".into(),
            decay: Some(v1::Decay { law: Some(law) }),
            quantization: v1::Quantization::Int8.into(),
            local_fallback: v1::LocalFallback::Allowed.into(),
            if_not_exists: false,
            ..Default::default()
        };
        let settings = client.create_space(request).await.unwrap();
        shell.json(0, &format!("engram import {name} --memories m --edges e"));
        let (exit, printed) = shell.run(&format!(
            r#"engram export {name} --force --output-dir="-it's \$HOME;""#
        ));
        assert_eq!(exit, 0, "{printed}");
        let command = printed.lines().last().unwrap().replace("NEW-NAME", &copy);
        assert_eq!(counts(&shell.json(0, &command)), [21, 4, 0]);

        let copied = client.describe_space(&copy).await.unwrap().space.unwrap();
        assert_eq!(
            v1::Space {
                id: settings.id,
                name: name.clone(),
                ..copied
            },
            settings
        );
        let contents = shell.contents(&name).await;
        assert_eq!(shell.contents(&copy).await, contents);
        let spread = v1::SpreadRequest {
            seeds: vec![v1::Seed {
                id: "m0".into(),
                activation: None,
            }],
            now_millis: Some(contents.1[0].updated_millis + 30_000),
            ..Default::default()
        };
        let answer = client
            .space(&name)
            .spread(spread.clone())
            .await
            .unwrap()
            .activated;
        assert_eq!(answer.len(), 4);
        assert_eq!(
            client.space(&copy).spread(spread).await.unwrap().activated,
            answer
        );
        assert_eq!(
            shell.json(1, &command)["present"],
            25,
            "a second run stores nothing, and says so"
        );
    }

    // The command that 0.1 printed still reads the files.
    let import = "mv ./-it* d; engram import old --create --memories d/memories.jsonl \
                  --embeddings d/embeddings.f32.npy --edges d/edges.jsonl";
    let summary = shell.json(0, import);
    assert_eq!(
        (&summary["memories"], &summary["rejected"]),
        (&json!(20), &json!(0))
    );
    shell.says(
        2,
        "rm d/memories-w*; engram import part --create --from d",
        "memories-without-embedding",
    );
}

fn records(text: &str) -> Vec<(u64, String)> {
    let (mut lines, mut found) = (Lines::new(text.as_bytes()), Vec::new());
    while let Some(line) = lines.next_line().unwrap() {
        found.push((
            line.number,
            line.text
                .map_or_else(|error| format!("{error:?}"), str::to_owned),
        ));
    }
    found
}

#[test]
fn a_malformed_line_does_not_take_its_neighbours() {
    for broken in [
        "{",
        r#"{"id":"a"#,
        r#"{"id":"a","#,
        r#"{"id":"#,
        r#"{"id":"a"} x"#,
        "[{",
        "]",
    ] {
        let expected = [(1, "{}"), (2, broken), (4, "{}"), (5, "{}")];
        let expected = expected.map(|(line, text)| (line, text.to_owned()));
        assert_eq!(
            records(&format!("{{}}\r\n{broken}\r\n\r\n{{}}\r\n{{}}")),
            expected
        );
    }
    let long = "x".repeat(3 * LINE_BYTES_MAX);
    assert_eq!(
        records(&format!("{long}\n{{}}")),
        [(1, "TooLong".into()), (2, "{}".into())]
    );
}

#[test]
fn an_array_may_be_longer_than_a_line() {
    let element = json!({ "id": "]}\",", "content": "x".repeat(LINE_BYTES_MAX / 4) }).to_string();
    let found = records(&format!("[{}]", [element.as_str(); 10].join(",")));
    assert!(found == vec![(1, element); 10]);
}

fn read_npy(bytes: &[u8]) -> Result<Vec<Vec<f32>>, NpyError> {
    let mut reader = NpyReader::new(bytes)?;
    std::iter::from_fn(|| reader.next_row().transpose()).collect()
}

/// A `.npy` file in any supported layout, and its rows.
fn any_npy() -> impl Strategy<Value = (Vec<u8>, Vec<Vec<f32>>)> {
    let kinds = prop::sample::select(vec!["f2", "f4", "f8", "i1", "i8"]);
    let values = prop::collection::vec(any::<i8>(), 25);
    (0..5_usize, 1..6_usize, kinds, any::<(bool, bool)>(), values).prop_map(
        |(rows, dimension, kind, (big_endian, fortran), values)| {
            let mut data = Vec::new();
            for at in 0..rows * dimension {
                let value = values[if fortran {
                    at % rows * dimension + at / rows
                } else {
                    at
                }];
                let mut bytes: Vec<u8> = match kind {
                    "f2" => half::f16::from(value).to_le_bytes().into(),
                    "f4" => f32::from(value).to_le_bytes().into(),
                    "f8" => f64::from(value).to_le_bytes().into(),
                    "i1" => value.to_le_bytes().into(),
                    _ => i64::from(value).to_le_bytes().into(),
                };
                if big_endian {
                    bytes.reverse();
                }
                data.extend(bytes);
            }
            let dtype = format!("{}{kind}", if big_endian { '>' } else { '<' });
            let file = npy(&dtype, fortran, &format!("({rows}, {dimension})"), &data);
            let floats = |row: &[i8]| row.iter().copied().map(f32::from).collect();
            (
                file,
                values.chunks(dimension).take(rows).map(floats).collect(),
            )
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1_000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn every_npy_layout_gives_the_same_rows((file, rows) in any_npy()) {
        prop_assert_eq!(read_npy(&file).unwrap(), rows);
    }

    #[test]
    fn a_cut_npy_is_refused((file, _) in any_npy(), at: prop::sample::Index) {
        prop_assert!(read_npy(&file[..at.index(file.len())]).is_err());
    }

    #[test]
    fn a_damaged_npy_is_refused_or_has_its_declared_shape(
        (mut file, _) in any_npy(),
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        for (at, byte) in changes {
            *at.get_mut(&mut file) = byte;
        }
        if let Ok(rows) = read_npy(&file) {
            let header = NpyReader::new(file.as_slice()).unwrap();
            prop_assert_eq!(rows.len(), header.rows());
            prop_assert!(rows.iter().all(|row| row.len() == header.dimension()));
        }
    }

    #[test]
    fn a_shape_without_its_data_is_refused(sizes in any::<(u64, u64)>(), shifts in (0..64_u32, 0..64_u32), fortran in any::<bool>()) {
        let shape = format!("({}, {})", (sizes.0 >> shifts.0).max(1), sizes.1 >> shifts.1);
        prop_assert!(read_npy(&npy("<f8", fortran, &shape, &[0; 7])).is_err());
    }
}
