// Reads of graph.cypher. Their rows, the order of these and their errors must be the same on every layout.
MATCH (n) RETURN n

MATCH (n:Item) RETURN n.n, n.kind, n.mixed, n.tags, n.born, n.took, n.seen, n.place, n._id, n._content

MATCH (n:Topic) RETURN n.name

MATCH (n:Even) RETURN n.n SKIP 5 LIMIT 7

MATCH (n:Item) WHERE 10 < n.score <= 30 RETURN n.n

MATCH (n:Item) WHERE n.score > 2 RETURN n.n LIMIT 40

MATCH (n:Item {kind: 'kind3'}) RETURN n.n, labels(n), size(keys(n))

MATCH (n:Item {born: date('2000-01-09')}) RETURN n.n

MATCH (n:Item) WHERE n.kind STARTS WITH 'kind1' AND n._content CONTAINS '1' RETURN n {.n, .kind}

MATCH (n:Item {n: -1}) RETURN count(*), sum(n.n), min(n.n), collect(n.n)

MATCH (n:Item) RETURN n.kind, count(*)

MATCH (n:Item) RETURN n.mixed, count(*), max(n.score), min(n.born), sum(n.n), avg(n.score)

MATCH (n:Item) RETURN sum(n.price), avg(n.price), count(DISTINCT n.score), count(DISTINCT n.mixed), count(n.mixed)

MATCH (n:Item) RETURN n.n, count(*), max(n.kind)

MATCH (n:Topic) RETURN sum(n.giant)

MATCH (n:Item) WHERE n.mixed = 1 RETURN min(n.mixed), max(n.mixed)

MATCH (n:Item) RETURN n.kind, sum(n.took)

MATCH (n:Item) RETURN n.kind, collect(n.n), stDev(n.price), percentileCont(n.score, 0.3), sum(DISTINCT n.score)

MATCH (n) RETURN labels(n), count(*), min(n).n

MATCH (n:Item) RETURN DISTINCT n.kind, n.n % 2

MATCH (n:Item) RETURN DISTINCT n.score LIMIT 9

MATCH (n:Item) RETURN n.n, n.kind ORDER BY n.kind DESC LIMIT 11

MATCH (n:Item) RETURN n.n ORDER BY n.score, n.n DESC SKIP 3 LIMIT 30

MATCH (n:Item) RETURN n.n ORDER BY n.mixed

MATCH (n:Item) WITH n ORDER BY n.price DESC LIMIT 20 MATCH (n)-[:NEXT]->(m) RETURN n.kind, m.n

MATCH ()-[r]->() RETURN count(r)

MATCH (:Item)-[r:JUMP]->(:Item) RETURN count(r)

MATCH ()<-[r:NEXT]-() RETURN count(r)

MATCH ()-[r:LIKES]-() RETURN count(r)

MATCH ()-[r]->() RETURN type(r), count(*), max(r.cost)

MATCH ()-[r:NEXT]->() WHERE r.cost > 1 RETURN r.cost, count(r)

MATCH (a)-[r]->(b) RETURN a._id, type(r), r.turn, b._id

MATCH (a:Even) WHERE a.n < 30 MATCH (a)-[r]-(b) RETURN properties(r), r._weight, labels(b), elementId(b), startNode(r).n

MATCH (a:Item)-[:JUMP]->(b:Item) WHERE a.kind = b.kind RETURN count(*)

MATCH (a:Item)-[:NEXT]->(b:Rare) RETURN a.n, size(b.essay), b.tags, b.took, b {.*}.n

MATCH (a:Item)-[:NEXT]->(b:Even) RETURN b.kind, count(DISTINCT a), count(DISTINCT b.n)

MATCH (n:Item)<-[r:JUMP|NEXT]-() RETURN n.n AS n, count(r) AS degree ORDER BY degree DESC, n LIMIT 10

MATCH (n:Item)<-[r:JUMP]-() RETURN n.n, count(r)

MATCH (n:Item)<-[r:NEXT]-() RETURN n.n % 31 AS key, count(r) AS degree ORDER BY degree DESC LIMIT 10

MATCH (n:Item) RETURN 'key' + n.n % 23, count(*)

MATCH (n:Item) RETURN count(DISTINCT n.n % 23), count(DISTINCT [n.n % 9, toFloat(n.n % 9)][n.n % 2])

MATCH (n:Item) RETURN n.n, COLLECT { MATCH (n)-->(m) WITH m.n AS other, count(*) AS ways RETURN ways }

MATCH (t:Topic)<-[:ABOUT]-(:Even) RETURN t.name, count(*)

MATCH (n:Item)-[r]-(:Even) RETURN n.kind, count(r)

MATCH (n:Item) OPTIONAL MATCH (n)-[:ABOUT]->(t) RETURN n.kind, count(t.name)

MATCH (n:Item) OPTIONAL MATCH (n)<-[r:JUMP]-(m:Even) RETURN n.n, m.n, r.note

MATCH (n:Item) OPTIONAL MATCH (n)<-[:JUMP]-(m) WITH n, m.n AS other WHERE other IS NULL RETURN count(*)

MATCH (n:Item) OPTIONAL MATCH (n)-[:ABOUT]->(t) WHERE toUpper(t.name) = 'TOPIC1' RETURN n.n, t.name

MATCH (n:Item) WHERE NOT (n)-[:ABOUT]->() RETURN n.n

MATCH (n:Item) WHERE EXISTS { (n)<-[:JUMP]-(m) WHERE m.score > 50 } RETURN count(*)

MATCH (n) RETURN COUNT { (n)<--() } AS degree, collect(n._id)[..3]

MATCH (n:Even) RETURN n.n, [(n)-[r:NEXT]-(m) | m.n + r.cost], COLLECT { MATCH (n)--(m) RETURN m._id ORDER BY m._id LIMIT 2 }

MATCH (:Item {n: 3})<-[r:LIKES]-() RETURN count(r)

MATCH (:Item {n: 3})<-[r:LIKES]-(m) RETURN m.n, r.stars ORDER BY r.stars DESC LIMIT 10

MATCH (:Item {n: 3})-[r:LIKES]-(m) RETURN m.n, r.stars

MATCH (:Item {n: 3})-[:LIKES]-(m {kind: 'kind3', score: 10}) RETURN m.n

MATCH ({_id: 'i3'})<-[:LIKES]-(m)-[:NEXT]->(k) RETURN count(m.n), count(DISTINCT k.n)

MATCH (:Item {n: 3})-[:LIKES]-(m)-[r]-(k) RETURN m.n, type(r), k._id

MATCH (:Item {n: 3})<-[:LIKES]-(m)<-[:JUMP]-(k)<-[:NEXT]-(l) RETURN m.n, k.n, l.n LIMIT 25

MATCH (:Item {n: 3})-[:LIKES]->(b)-[:NEXT]->(c)-[:JUMP]->(d)-[:ABOUT]->(t) RETURN b.n, c.n, d.n, t.name

MATCH (a:Item {n: 3})-->(b)-->(c) WITH a, b, c MATCH (c)-[r]->(a) RETURN b.n, c.n, type(r), r.stars

MATCH (a)-->(b)-->(c)-->(a) RETURN a.n, b.n, c.n

MATCH (a:Even)-[:NEXT]->(b)-[:JUMP]->(c)--(d) RETURN a.kind, count(*)

MATCH (a:Item)-[:NEXT]->(b) WHERE NOT (b)-[:LIKES]-(a) RETURN count(*)

MATCH (a:Item)-[r:JUMP]->(b) WITH r, b ORDER BY b.n LIMIT 30 MATCH (b)-[s]-(c) WHERE s <> r RETURN r.note, c._id

MATCH (a:Item)-[r:JUMP]->() WITH collect(r) AS all UNWIND all AS r MATCH (a)-[r]->(b) RETURN a.n, b.n, elementId(r)

MATCH p = (:Item {n: 20})<-[*1..3]-() RETURN [n IN nodes(p) | n.n], [r IN relationships(p) | r.cost]

MATCH p = (:Item {n: 20})-[:JUMP*2]-() RETURN p

MATCH (:Item {n: 1})-[:NEXT|JUMP*1..6]->(m) RETURN count(DISTINCT m.n)

MATCH (a:Rare)-[r:NEXT*1..3 {turn: 1}]-(m:Even) RETURN a.n, size(r), m.n

MATCH (:Item {n: 5}) ((a)-[r:NEXT]->(b) WHERE b.score > 5){1,4} (z) RETURN z.n, size(a)

MATCH p = shortestPath((:Item {n: 1})-[*]-(:Item {n: 40})) RETURN [n IN nodes(p) | n._id]

MATCH (a:Rare), (b:Topic) MATCH p = allShortestPaths((a)-[*..3]->(b)) RETURN a.n, b.name, length(p)

MATCH (t:Topic)<-[:ABOUT]-(a) WITH t, collect(a) AS all RETURN t.name, [a IN all WHERE (a)-[:JUMP]->()<-[:NEXT]-(:Even) | a.n]

MATCH (a:Item)-[:JUMP]->(b) RETURN a.kind, sum(size([(b)<-[:NEXT]-(c)<-[r:JUMP]-(d) | [properties(r), labels(d), elementId(c)]]))

MATCH (a:Item) CALL (a) { MATCH (a)-[:JUMP]->(b) WITH DISTINCT b MATCH (b)<--(:Even) RETURN count(*) AS ways } RETURN a.n, ways

MATCH (a:Item) UNWIND [(a)-[:NEXT]->(b) | b] AS b RETURN b.n, COUNT { (b)<--() }, 12 / COUNT { (b)<-[:NEXT]-() }

MATCH (a:Even) CALL (a) { MATCH (a)-[:NEXT]->(b) RETURN b UNION ALL MATCH (a)<-[:JUMP]-(b) RETURN b } RETURN a.n, b.n

MATCH (a:Item)-[:JUMP]->(b) WHERE a.n < 20 AND a <> b MATCH p = SHORTEST 2 (a)-[:NEXT|LIKES]-+(b) RETURN a.n, length(p)

MATCH (t:Topic {name: 'topic1'}) MATCH (a:Item) RETURN a.n, [(t)<-[:ABOUT]-(m)-[:JUMP]->(a) | m.n]

MATCH (a:Item)-[:LIKES]-(b)-[:LIKES]-(c)-[:NEXT]->() WHERE a <> c AND NOT (a)-[:JUMP|NEXT]-(c) RETURN a.kind, count(*)

UNWIND range(0, 39) AS n MATCH (a:Item {n: n})-[:JUMP]->(b) RETURN a.kind, b.n, n

UNWIND range(0, 30) AS n MATCH (a:Item) WHERE n <= a.score < 2 * n RETURN n, a.n

UNWIND [1, 2, 3] AS n MATCH (a:Item) WHERE a.score < n RETURN n, sum(a.price)

WITH 'kind2' AS kind MATCH (a:Item) WHERE a.kind = kind UNWIND a.tags AS tag RETURN kind, tag, count(*)

MATCH (a:Item {n: 9}) MATCH (b:Item) WHERE b.score > a.score AND NOT (a)--(b) RETURN count(*)

MATCH (a:Topic), (b:Rare) RETURN a.name, b.n

MATCH (a:Topic) CALL (a) { MATCH (a)<--(m) RETURN m.n AS n ORDER BY n DESC LIMIT 2 } RETURN a.name, n

MATCH (a:Rare) RETURN a.n AS value UNION MATCH (:Rare)-->(b) RETURN b.kind AS value

MATCH (n:Item) WHERE n.score > 100 * rand() - 100 RETURN count(*)

// Rows that may fail.
MATCH (n:Item) RETURN 1 / (n.n % 9)

MATCH (n:Item) RETURN 1 / (n.n - 17) LIMIT 3

MATCH (a:Item) WITH a SKIP 1 WITH a, 1 / (a.n - 17) AS z MATCH (a)-->(b) RETURN b.n LIMIT 2

UNWIND [1, 2, 3, 0] AS k WITH 6 / k AS n MATCH (a:Item {n: n}) RETURN a._id LIMIT 2

MATCH (n:Item) RETURN sum(n.mixed)

MATCH (a:Item)-[:NEXT]->(b) RETURN b.kind, max(1 / (b.n - 17))
