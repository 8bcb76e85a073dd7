// Runs in Node and in a page. Each scenario returns what it has seen, and test_javascript.py judges that.

const scenarios = {
  // With this setting of the driver, every integer arrives as a JavaScript number.
  async ids(run) {
    const created = await run("UNWIND range(1, 20) AS n CREATE (a {n: n})-[r:TO {n: n}]->(b) RETURN a, r, b");
    const seen = [];
    for (const { a, r, b } of created) {
      const [node] = await run("MATCH (a) WHERE id(a) = $id RETURN a.n AS n", { id: a.identity });
      const [edge] = await run("MATCH ()-[r]->() WHERE id(r) IN $ids RETURN r.n AS n", { ids: [r.identity] });
      seen.push({
        areSafe: [a.identity, r.identity, b.identity].every(Number.isSafeInteger),
        endsMatch: r.start === a.identity && r.end === b.identity,
        found: [node?.n, edge?.n],
      });
    }
    return seen.sort((x, y) => x.found[0] - y.found[0]);
  },

  async search(run) {
    await run("CALL db.index.vector.createNodeIndex('vectors', 'Chunk', 'embedding', $size, 'cosine')", { size: 2 });
    await run("CREATE FULLTEXT INDEX words FOR (n:Chunk) ON EACH [n.text]");
    await run("UNWIND range(0, 4) AS n CREATE (:Chunk {n: n, text: 'word', embedding: [1.0, toFloat(n)]})");
    const nearest = (k) => run("CALL db.index.vector.queryNodes('vectors', $k, $vector)", { k, vector: [1, 0] });
    const matches = await run("CALL db.index.fulltext.queryNodes('words', 'word', {limit: $k})", { k: 3 });
    return {
      nearest: (await nearest(2)).map((row) => row.node.properties.n),
      matches: matches.length,
      fraction: await nearest(2.5).catch((error) => error.code),
    };
  },

  // Larger than a chunk of Bolt and than the 16-bit length of a WebSocket frame, and longer than one fetch.
  async sizes(run) {
    const text = "ü".repeat(200_000);
    const [echo] = await run("RETURN $text AS text, size($text) AS size", { text });
    const rows = await run("UNWIND range(1, 2500) AS n RETURN n");
    return { isEqual: echo.text === text, size: echo.size, sum: rows.reduce((sum, row) => sum + row.n, 0) };
  },

  async errors(run) {
    const code = await run("RETRUN 1").catch((error) => error.code);
    return { code, next: await run("RETURN 1 AS n") };
  },
};

async function runScenario(neo4j, { scenario, uri, database, auth }) {
  const settings = { disableLosslessIntegers: true, telemetryDisabled: true, maxTransactionRetryTime: 0 };
  const driver = neo4j.driver(uri, neo4j.auth.basic(...auth), settings);
  const run = async (text, parameters) =>
    (await driver.executeQuery(text, parameters, { database })).records.map((record) => record.toObject());
  try {
    await driver.verifyConnectivity({ database });
    return await scenarios[scenario](run);
  } catch (error) {
    return { failure: error.code ?? error.name, message: error.message };
  } finally {
    await driver.close();
  }
}

if (typeof window === "undefined") {
  const [directory, request] = process.argv.slice(2);
  runScenario(require(directory), JSON.parse(request)).then((seen) => console.log(JSON.stringify(seen)));
}
