CREATE CONSTRAINT one_name FOR (n:Person) REQUIRE n.name IS UNIQUE;
CREATE CONSTRAINT one_berth FOR (n:Boat) REQUIRE (n.pier, n.berth) IS UNIQUE;
CREATE CONSTRAINT one_ticket FOR ()-[r:RODE]-() REQUIRE r.ticket IS UNIQUE;
CREATE INDEX born FOR (n:Person) ON n.born;
CREATE INDEX fares FOR ()-[r:RODE]-() ON r.fare;
CREATE FULLTEXT INDEX notes FOR (n:Person|Boat) ON EACH [n.note]
  OPTIONS {indexConfig: {`fulltext.analyzer`: 'english'}};
CREATE FULLTEXT INDEX remarks FOR ()-[r:RODE]-() ON EACH [r.remark];
CREATE VECTOR INDEX styles FOR (n:Person) ON n.style
  OPTIONS {indexConfig: {`vector.dimensions`: 2}};
CREATE VECTOR INDEX courses FOR ()-[r:RODE]-() ON r.course
  OPTIONS {indexConfig: {`vector.dimensions`: 2, `vector.similarity_function`: 'euclidean'}};
CREATE (ada:Person {_id: 'ada', name: 'Ada', note: 'chairs the councils', born: date('1980-02-29'),
    seen: datetime('2023-05-08T09:30:15.25+02:00'), met: datetime('2023-05-08T09:30:15[Europe/Oslo]'),
    rose: localdatetime('2023-05-08T06:15:30'), sails: time('09:00:30Z'), dines: localtime('18:45:10'),
    rests: duration('P1M2DT3H4.5S'), trips: [date('2023-05-08'), date('2023-05-09')]}),
  (:Person {_id: 'bo', name: 'Bo', note: 'mends nets', style: [1.0, 0.0]}),
  (ferry:Boat {_id: 'ferry', pier: 1, berth: 'a', note: 'sails to the island'}),
  (ada)-[:RODE {ticket: 1, fare: 3, remark: 'calm sea', course: [0.0, 1.0]}]->(ferry),
  (ada)-[:RODE {ticket: 2, fare: 4, remark: 'rough sea', course: [1.0, 0.0]}]->(ferry);
MATCH (n:Person {name: 'Ada'}) CALL db.create.setNodeVectorProperty(n, 'style', [0.6, 0.8]);
