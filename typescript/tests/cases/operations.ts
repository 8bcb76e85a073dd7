// What the client adds to the API: batches, pages, values, transactions and watches.

import {
  type api,
  Float,
  filter,
  GraphNode,
  GraphPath,
  Point,
  Relationship,
  type Space,
  TemporalValue,
} from "engram-graph";
import { all, create, createForText, holds, range, refused, type Setting, same, sameIds } from "./check.js";

const AWKWARD = `it's "quoted" \\ \n\t\0 \u2028 é 😀 $& :12345678901234567890`;

const one = async (space: Space, text: string, parameters = {}) =>
  (await space.query(text, parameters)).rows[0].x;

export async function any_number_of_documents_is_added_in_order(setting: Setting) {
  const space = await createForText(setting);
  async function* documents() {
    for (const it of range(260)) yield { id: `d${it}`, text: `entry number${it}` };
    yield { id: "d259", text: "a later version" };
    yield* ["no id", "no id"];
  }
  const added = await space.addMany(documents(), { without_links: true });
  same(
    added.slice(0, 261).map((it) => it.id),
    [...range(260).map((it) => `d${it}`), "d259"],
  );
  same(
    added.slice(261).map((it) => it.unchanged),
    [false, true],
  );
  same([await space.count(), (await space.get("d259"))?.content], [261, "a later version"]);

  const error = await refused(
    space.addMany(["same", "same", { id: "x".repeat(600) }]),
    "TOO_LARGE",
    "partial",
  );
  holds(error.message.endsWith("the first 1 documents were stored"), error.message);
  await refused(space.addMany("one text"), "INVALID_REQUEST");
}

export async function a_search_takes_times_and_filters(setting: Setting) {
  const space = await createForText(setting);
  await space.add("Ann lives in Oslo", {
    id: "old",
    properties: { engram_valid_from: new Date("2020-01-01") },
  });
  await space.add("Ann lives in Bergen", { id: "new", labels: ["home"], properties: { note: AWKWARD } });
  same((await space.supersede("new", "old", { valid_from: new Date("2024-03-01") })).previous, "old");
  const found = async (options = {}) => (await space.search("lives", { mode: "keyword", ...options })).hits;
  same(
    (await found()).map((it) => it.memory?.content),
    ["Ann lives in Bergen"],
  );
  sameIds(await found({ valid_at: new Date("2022-01-01") }), "old");
  sameIds(await found({ valid_at: "any", filter: filter`property.note = ${AWKWARD}` }), "new");
  sameIds(await found({ valid_at: "any", filter: filter`label in ${["home", "x"]}` }), "new");
  sameIds(await found({ filter: filter`label = ${'x" or label = "home'}` }), "");
  const context = await space.context("lives", { tokens: 100, valid_at: "2022", mode: "keyword" });
  holds(context.text.includes("Oslo") && !context.text.includes("Bergen"), context.text);
  // @ts-expect-error: the option is misspelt
  same((await refused(space.search("lives", { limt: 1 }), "UNKNOWN_FIELD")).field, "limt");
}

export async function a_long_transcript_is_stored_once_and_read_in_order(setting: Setting) {
  const space = await createForText(setting);
  // Equal turns can be told apart only by the turns before them, which are in earlier requests.
  const turns = range(270).map((it) => ({
    role: it % 2 ? "assistant" : "user",
    content: it % 2 ? "ok" : `q${it % 4}`,
  }));
  const outcomes = (added: api.AddedMessage[]) => [...new Set(added.map((it) => it.outcome))];
  same(outcomes(await space.addMessages(turns, { session: "s" })), ["MESSAGE_OUTCOME_ADDED"]);
  same(outcomes(await space.addMessages(turns, { session: "s" })), ["MESSAGE_OUTCOME_UNCHANGED"]);
  same(
    (await space.messages("s")).map((it) => it.text),
    turns.map((it) => it.content),
  );

  const image = { type: "image_url", image_url: { url: `data:image/png;base64,${"A".repeat(17 << 20)}` } };
  const time = new Date("2024-03-01T10:00:00Z");
  const last = { role: "user", name: "Ann", time, content: [{ type: "text", text: "See" }, image] };
  await space.addMessages([last], { session: "s", append: true });
  const [before, stored] = await space.messages("s", { last: 2 });
  same(
    [before.position, stored.position, stored.speaker, stored.time_millis],
    [269, 270, "Ann", time.getTime()],
  );
  holds(stored.text.startsWith("See"), stored.text);
  const memo = { type: "document", title: "Memo", source: { type: "text", data: "Tea at four" } };
  await space.addMessages([{ toJSON: () => ({ role: "user", content: [memo] }) }], { session: "memo" });
  holds((await space.messages("memo"))[0].text.includes("Tea at four"), "a document of text is kept");
  same(await space.messages("absent"), []);
}

export async function scopes_keep_users_apart(setting: Setting) {
  const space = await createForText(setting);
  const [ann, bob] = [space.scope("ann"), space.scope('bob "é" @:')];
  await ann.add("she drinks tea", { id: "drink" });
  await bob.add("he drinks coffee", { id: "drink" });
  same(
    (await ann.search("drinks")).hits.map((it) => it.memory?.content),
    ["she drinks tea"],
  );
  same(await one(bob, "MATCH (n {_id: 'drink'}) RETURN n._content AS x"), "he drinks coffee");
  same([await ann.count(), await space.count()], [1, 2]);
  for (const name of ["", "a}{b", "a}"]) await refused(space.scope(name).count(), "INVALID_REQUEST");
  await refused(ann.scope("bob").count(), "INVALID_REQUEST");
  await refused(ann.search("drinks", JSON.parse(`{"space": "${setting.name}"}`)), "INVALID_REQUEST");
  await refused(
    Promise.resolve().then(() => space.scope(JSON.parse("null"))),
    "INVALID_REQUEST",
  );
  same([await ann.forget("drink"), await bob.count()], [true, 1]);
}

export async function values_pass_through_a_node_unchanged(setting: Setting) {
  const space = await create({ ...setting, db: setting.exact });
  const storable = [
    ...[
      true,
      0,
      -7,
      2 ** 53 - 1,
      2n ** 53n + 1n,
      2n ** 63n - 1n,
      -(2n ** 63n),
      0.1,
      new Float(3),
      1e18,
      1e300,
      5e-324,
    ],
    ...[Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, "", AWKWARD, [], [1, 2n ** 60n]],
    new Uint8Array([0, 255, 10]),
    new TemporalValue("date", "+10000-01-01"),
    new TemporalValue("time", "12:30:01.123456789-05:00"),
    new TemporalValue("localtime", "12:30"),
    new TemporalValue("localdatetime", "2026-05-01T12:00:01"),
    new TemporalValue("datetime", "2026-10-25T02:30+01:00[Europe/Oslo]"),
    new TemporalValue("duration", "P1Y2M-1DT-1.999999999S"),
    new Point(4326, 12.5, 56),
    new Point(9157, 1e-7, -2, 1e21),
  ];
  const maps = [
    {},
    { $date: "not a date" },
    { $map: { $node: 1 } },
    JSON.parse('{"__proto__": {"a": 1}, "b": 2}'),
  ];
  const values = [null, ...storable, ...maps];
  same(await one(space, "RETURN $values AS x", { values }), values);
  const properties = Object.fromEntries(storable.map((it, index) => [`p${index}`, it]));
  await space.query("CREATE (n {_id: 'a'}) SET n = $properties", { properties });
  same(((await one(space, "MATCH (x) RETURN x")) as GraphNode).properties, properties);

  same(await one(space, "RETURN [$a / 2, $b / 2] AS x", { a: 3, b: new Float(3) }), [1, 1.5]);
  same(await one(setting.db.space(space.name), "RETURN [3.0, $a] AS x", { a: new Float32Array([1, 0.5]) }), [
    3,
    [1, 0.5],
  ]);
  for (const date of [new Date("2026-05-01T12:00:00.123Z"), new Date(-1), new Date(8e15), new Date(-8e15)]) {
    same(
      ((await one(space, "RETURN $date AS x", { date })) as TemporalValue).toDate().getTime(),
      date.getTime(),
    );
  }
  const old = (await one(
    space,
    "RETURN datetime('1880-01-01T00:00[America/New_York]') AS x",
  )) as TemporalValue;
  same(old.toDate().toISOString(), "1880-01-01T04:56:02.000Z");
}

export async function what_cannot_be_sent_is_refused_by_name(setting: Setting) {
  const space = setting.db.space("absent");
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const node = new GraphNode("a", 1, [], {}, "");
  for (const x of [
    2n ** 63n,
    cycle,
    node,
    new Map([[1, 2]]),
    new Set(),
    () => 1,
    new Date("no"),
    [undefined],
  ]) {
    const { message } = await refused(space.query("RETURN $x", { x }), "INVALID_FIELD");
    holds(message.startsWith("parameters.x"), message);
  }
  const { field } = await refused(space.remember({ properties: { a: [1, Number.NaN] } }), "INVALID_FIELD");
  same(field, "memory.properties.a[1]");
  await refused(space.remember({ content: "é".repeat(9 << 20) }), "TOO_LARGE");
  await refused(space.remember({ content: "\ud800" }), "INVALID_JSON");
}

export async function a_result_has_nodes_relationships_and_paths(setting: Setting) {
  const space = await create(setting);
  const { columns, rows, changes } = await space.query<{
    p: GraphPath;
    a: GraphNode;
    r: Relationship;
    n: bigint;
  }>(
    "CREATE p = (a:Person {_id: 'ann', _content: 'hi', born: date('1990-01-02')})-[r:KNOWS {since: 3}]->({_id: 'bob'}) " +
      "RETURN p, a, r, id(a) AS n",
  );
  same([columns, changes.nodes_created], [["p", "a", "r", "n"], 2]);
  const [{ p, a, r, n }] = rows;
  same(
    a,
    new GraphNode("ann", n, ["Person"], { _id: "ann", born: new TemporalValue("date", "1990-01-02") }, "hi"),
  );
  same(r, new Relationship(r.id, r.number, "KNOWS", "ann", "bob", { since: 3 }));
  same(p, new GraphPath([a, new GraphNode("bob", p.nodes[1].number, [], { _id: "bob" }, "")], [r]));
  same(await one(space, "MATCH (m) WHERE id(m) = $n RETURN elementId(m) AS x", { n }), "ann");
  holds((await space.query("EXPLAIN MATCH (n) RETURN n")).plan.length > 0, "there is a plan");
  await refused(space.query("RETURN"), "SYNTAX_ERROR");
  await refused(space.query("RETURN $x", { x: undefined }), "PARAMETER_MISSING");
  await refused(space.query("CREATE ()", {}, { read_only: true }), "READ_ONLY");
}

export async function a_large_result_is_streamed_also_in_a_transaction(setting: Setting) {
  const space = await create(setting);
  const [text, parameters] = ["UNWIND range(0, 2999) AS i RETURN i, $pad AS pad", { pad: "😀é".repeat(200) }];
  const expected = range(3000).map((i) => ({ i, ...parameters }));
  same(await all(space.queryStream(text, parameters)), expected);
  await space.transact(async (tx) => {
    same((await all(tx.queryStream(text, parameters))).length, 3000);
    await tx.query("CREATE ()");
  });
  const unread = space.transact(async (tx) => {
    await tx.query("CREATE ()");
    for await (const _ of tx.queryStream(text, parameters)) break;
  });
  await refused(unread, "TRANSACTION_ENDED");
  same(await space.count(), 1);
  await refused(
    all(space.queryStream("UNWIND range(2999, 0, -1) AS i RETURN 1 / i, $pad", parameters)),
    "ARITHMETIC_ERROR",
  );
}

export async function a_transaction_applies_all_or_nothing(setting: Setting) {
  const space = await create(setting);
  const result = await space.transact(async (tx) => {
    const parameters = { id: "" };
    const statements = ["a", "b", "c"].map((id) =>
      tx.query("CREATE ({_id: $id})", Object.assign(parameters, { id })),
    );
    await Promise.all(statements);
    same(await space.count(), 0);
    return (await tx.query("MATCH (n) RETURN count(n) AS x")).rows[0].x;
  });
  same([result, await space.count()], [3, 3]);

  const thrown = new Error("mine");
  const failing = space.transact(async (tx) => {
    await tx.query("CREATE ()");
    throw thrown;
  });
  holds((await failing.catch((it) => it)) === thrown, "the caller's error comes through");
  for (const [parameters, code] of [
    [{ x: 0 }, "ARITHMETIC_ERROR"],
    [{ x: 2n ** 64n }, "INVALID_FIELD"],
  ] as const) {
    const swallowing = space.transact(async (tx) => {
      await tx.query("CREATE ()");
      await tx.query("RETURN 1 / $x", parameters).catch(() => {});
    });
    await refused(swallowing, code);
  }
  const tx = await space.begin();
  await tx.query("CREATE ()");
  await tx.rollback();
  await refused(tx.commit(), "TRANSACTION_ENDED");
  same(await space.count(), 3);
  same((await space.call("Activity/ListTransactions", {})).transactions, []);
}

export async function racing_transactions_lose_no_update(setting: Setting) {
  const space = await create(setting);
  await space.query("CREATE ({_id: 'a', n: 0})");
  const read = "MATCH (a {_id: 'a'}) RETURN a.n AS x";
  const write = "MATCH (a {_id: 'a'}) SET a.n = $n";
  const late = await space.begin();
  await late.query(read);
  const increase = () =>
    space.transact(async (tx) => tx.query(write, { n: (await tx.query<{ x: number }>(read)).rows[0].x + 1 }));
  await Promise.all(range(5).map(increase));
  const conflict = await refused(
    late.query(write, { n: -1 }).then(() => late.commit()),
    "TRANSACTION_CONFLICT",
  );
  same([conflict.retryable, await one(space, read)], [true, 5]);
}

export async function a_watch_ends_when_it_is_closed_or_cancelled(setting: Setting) {
  const space = await create(setting);
  const watch = await space.watch({ filter: 'label = "seen"' });
  await space.remember({ id: "unseen" });
  await space.call("Memories/Import", {
    memories: range(6).map((it) => ({ id: `m${it}`, labels: ["seen"] })),
  });
  const seen: api.Change[] = [];
  for await (const change of watch) if (seen.push(change) === 1) break;
  await refused(watch.nextBatch(), "CLOSED");

  // The cursor of a watch that was left within a batch misses nothing.
  const resumed = await space.watch({ from: watch.cursor, filter: 'label = "seen"' });
  while (new Set(seen.map((it) => it.id)).size < 6) seen.push(...(await resumed.nextBatch()));
  const rest = all(resumed);
  resumed.close();
  same(await rest, []);

  const controller = new AbortController();
  const cancelled = all(await space.with({ signal: controller.signal }).watch());
  controller.abort();
  await refused(cancelled, "CANCELLED");
  await refused(space.with({ signal: controller.signal }).remember({ id: "never" }), "CANCELLED");
}

export async function a_session_reads_its_own_writes(setting: Setting) {
  const space = (await create(setting)).with({ consistency: "session" });
  await space.remember({ id: "hub" });
  for (const it of range(8)) {
    await space.remember({ id: `m${it}` });
    await space.associate("hub", `m${it}`, "to", { durability: "local" });
    same(
      [await space.count(), (await space.call("Memories/Neighbors", { id: "hub" })).edges.length],
      [it + 2, it + 1],
    );
  }
}
