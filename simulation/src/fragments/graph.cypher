// A graph of $size items with a hub, loops, parallel relationships and values of most types. Each statement may be repeated.
UNWIND range(0, $size - 1) AS n MERGE (i:Item {_id: 'i' + n})
SET i.n = n, i.kind = 'kind' + n % 7, i.score = n * 37 % 101, i.price = n * 0.1, i._content = 'word' + n % 11,
  i.mixed = [1, 1.0, 'one', null, true, [1], 2.5][n % 7], i.tags = ['a' + n % 3, 'b'],
  i.born = date('2000-01-01') + duration({days: n}), i.took = duration({hours: n % 5}),
  i.seen = datetime('2020-06-01T12:00[Europe/Paris]'), i.place = point({x: n, y: 1})

MATCH (i:Item) WHERE i.n % 2 = 0 SET i:Even

MATCH (i:Item) WHERE i.n % 50 = 7 SET i:Rare, i.essay = reduce(text = 'x', _ IN range(1, 16) | text + text)

UNWIND range(0, 4) AS n MERGE (t:Topic {_id: 't' + n}) SET t.name = 'topic' + n, t.giant = [1e100, 1e50, 1.0, -1e50, -1e100][n]

MATCH (a:Item) MATCH (b:Item {n: a.n + 1}) MERGE (a)-[r:NEXT {turn: 1}]->(b) SET r.cost = 1 + a.n % 3

MATCH (a:Item) WHERE a.n % 5 = 0 MATCH (b:Item {n: a.n + 1}) MERGE (a)-[r:NEXT {turn: 2}]->(b) SET r.cost = 9

MATCH (a:Item) MATCH (b:Item {n: a.n * 7 % $size}) MERGE (a)-[r:JUMP]->(b) SET r.note = 'to ' + b.kind

MATCH (a:Item), (hub:Item {n: 3}) WHERE a.n % 3 <> 1 MERGE (a)-[r:LIKES]->(hub) SET r.stars = a.n % 4

MATCH (a:Even), (hub:Item {n: 3}) WHERE a.n % 4 = 0 MERGE (hub)-[:LIKES]->(a)

MATCH (a:Item) WHERE a.n % 4 <> 0 MATCH (t:Topic {name: 'topic' + a.n % 5}) MERGE (a)-[:ABOUT]->(t)
