//! The results of functions and operators, above all of those that openCypher's conformance suite leaves out.

use super::rows;
use crate::MemoryStore;

/// Each line is a statement or an expression, `=>`, and its row or the code of its error.
fn check(cases: &str) {
    let store = MemoryStore::new();
    let mut failures = Vec::new();
    for case in cases.trim().lines() {
        let (text, expected) = case.trim().split_once(" => ").unwrap();
        let statement = if text.contains("RETURN") {
            text.to_owned()
        } else {
            format!("RETURN {text}")
        };
        let actual = rows(&store, &statement)
            .map_or_else(|error| error.code().to_owned(), |rows| rows.concat());
        if actual != expected {
            failures.push(format!("{text} gave {actual}, not {expected}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn arithmetic() {
    check(
        "
        9223372036854775807 + 1 => IntegerOverflow
        -9223372036854775808 / -1 => IntegerOverflow
        abs(-9223372036854775808) => IntegerOverflow
        1 % 0 => DivisionByZero
        -9223372036854775808 % -1, -7 / 2, -7 % 2, 1 / 0.0, 2 ^ 2 => 0, -3, -1, Infinity, 4.0
        1e7, 1234567.5, 0.001, 0.00015, 'v' + 1.0 + 2 => 1.0E7, 1234567.5, 0.001, 1.5E-4, 'v1.02'
        round(2.5), round(-2.5), round(-0.4), round(0.49999999999999994), round(1e300) => 3.0, -2.0, 0.0, 0.0, 1.0E300
        round(2.675, 2), round(-1.55, 1), round(1e-300, 2, 'UP'), round(1.5, 9999999999) => 2.68, -1.6, 0.01, 1.5
        [m IN ['UP', 'DOWN', 'CEILING', 'FLOOR'] | round(-1.21, 1, m)] => [-1.3, -1.2, -1.2, -1.3]
        [m IN ['HALF_UP', 'HALF_DOWN', 'HALF_EVEN'] | round(1.25, 1, m)] => [1.3, 1.2, 1.2]
        round(1.35, 1, 'HALF_EVEN'), round(3, 0, 'UP'), sign(-0.1), sign(0), isNaN(0 / 0.0) => 1.4, 3.0, -1, 0, true
        round(1, 0, 'NEAREST') => InvalidArgumentValue
        ",
    );
}

#[test]
fn conversions() {
    check(
        "
        toInteger('9007199254740993.5'), toInteger(' -1e3 '), toInteger('-.5'), toInteger('1.x') => 9007199254740993, -1000, 0, null
        toInteger('9223372036854775808') => InvalidArgumentValue
        toInteger(0 / 0.0) => InvalidArgumentValue
        toIntegerList([1e19, true, [], '7']) => [null, 1, null, 7]
        toFloatList(['inf', '-Infinity', '1e2', '', true]) => [null, -Infinity, 100.0, null, null]
        toBooleanList([0, 2, 'TRUE', 'yes', 1.0]) => [false, true, true, null, null]
        toStringList([1.0, date('2024-01-02'), {}]) => ['1.0', '2024-01-02', null]
        toString(datetime('2031-03-04T10:00:00Z')), toString(localdatetime('2031-03-04')) => '2031-03-04T10:00:00Z', '2031-03-04T00:00:00'
        toStringOrNull(time('10:00+01:00')), toStringList([localtime('10:00')]) => '10:00:00+01:00', ['10:00:00']
        'at ' + datetime('2031-03-04T10:00[Europe/Oslo]'), localtime('10:00') + '!' => 'at 2031-03-04T10:00:00+01:00[Europe/Oslo]', '10:00:00!'
        toString(localtime('10:00:00.500')), toString(time('10:00:07.00012Z')) => '10:00:00.5', '10:00:07.00012Z'
        valueType(1), valueType(null), valueType([]) => 'INTEGER NOT NULL', 'NULL', 'LIST<NOTHING> NOT NULL'
        valueType(['a', null, [1]]) => 'LIST<STRING | LIST<INTEGER NOT NULL>> NOT NULL'
        nullIf(1, 1.0), nullIf(1, null), isEmpty(''), isEmpty({a: null}) => null, 1, true, false
        ",
    );
}

#[test]
fn strings_and_lists() {
    check(
        "
        left('é😀z', 2), right('é😀z', 2), right('é', 5), substring('é😀z', 1, 1), substring('é', 9) => 'é😀', '😀z', 'é', '😀', ''
        left('a', -1) => NegativeIntegerArgument
        btrim('xyaxy', 'yx'), ltrim(' a '), rtrim(' a '), char_length('😀') => 'a', 'a ', ' a', 1
        split('a,b,', ','), split('é😀', ''), split('', ',') => ['a', 'b', ''], ['é', '😀'], ['']
        split('a--b,-c', ['--', ',', '-']) => ['a', 'b', '', 'c']
        range(9223372036854775806, 9223372036854775807, 5), range(5, 0, -2) => [9223372036854775806], [5, 3, 1]
        [1, 2, 3][-9223372036854775808], [1, 2, 3][-2..9223372036854775807] => null, [2, 3]
        apoc.coll.sort([2, null, 'a', 1.5]), apoc.coll.toSet([1, 1.0, 2]) => ['a', 1.5, 2, null], [1, 2]
        apoc.coll.flatten([1, [2, [3]]]), apoc.coll.max([1, null, 2]), apoc.coll.avg([1, 2]) => [1, 2, [3]], 2, 1.5
        apoc.map.removeKeys(apoc.map.merge({a: 1, b: 1}, {b: 2}), ['a']), apoc.text.join(['a', 'b'], '-') => {b: 2}, 'a-b'
        CREATE (n) RETURN apoc.coll.sort([[n]]) => InvalidArgumentValue
        reduce(a = [], x IN range(1, 999) | [a]) => ValueTooDeep
        ",
    );
}

#[test]
fn aggregates() {
    check(
        "
        UNWIND [9223372036854775807, 1, -1] AS x RETURN sum(x) => 9223372036854775807
        UNWIND [9223372036854775807, 1] AS x RETURN sum(x) => IntegerOverflow
        UNWIND [1e100, 1.0, -1e100] AS x RETURN sum(x) => 1.0
        UNWIND [1, 1.0, null, 4] AS x RETURN count(x), count(DISTINCT x), sum(DISTINCT x), avg(x) => 3, 2, 5, 2.0
        UNWIND [1, 2, 3] AS x RETURN stDev(x + 1e9), stDevP(x % 2 * 3) ^ 2 > 1.999 => 1.0, true
        UNWIND [40, 10, 30, 20] AS x RETURN percentileCont(x, 0.25), percentileDisc(x, 0.25), percentileDisc(x, 0.3) => 17.5, 10, 20
        UNWIND [] AS x RETURN sum(x), avg(x), stDev(x), percentileCont(x, 1), collect(x) => 0, null, 0.0, null, []
        UNWIND [duration('P1D'), duration('P2D')] AS x RETURN sum(x), avg(x) => duration('P3D'), duration('P1DT12H')
        UNWIND [1, duration('P1D')] AS x RETURN sum(x) => InvalidArgumentValue
        ",
    );
}

#[test]
fn times() {
    check(
        "
        date(), date({timezone: 'Asia/Tokyo'}), timestamp() => date('2024-03-31'), date('2024-04-01'), 1711927800000
        time.statement('Europe/Paris'), date.truncate('month') => time('01:30+02:00'), date('2024-03-01')
        datetime('2024-03-31T02:30[Europe/Paris]') => datetime('2024-03-31T03:30+02:00[Europe/Paris]')
        WITH datetime('2024-03-30T12:00[Europe/Paris]') AS t RETURN (t + duration('P1D')).hour, (t + duration('PT24H')).hour => 12, 13
        datetime(datetime('2024-10-27T02:30+01:00[Europe/Paris]')).offset => '+01:00'
        datetime({epochMillis: -1}), datetime({epochSeconds: 0, timezone: '+01:00'}).hour => datetime('1969-12-31T23:59:59.999Z'), 1
        date('2024-01-31') + duration('P1M'), datetime(date('2024-01-31')) => date('2024-02-29'), datetime('2024-01-31T00:00Z')
        duration('P1M') / 3, duration({days: 0.1}), -duration('P1DT0.5S') => duration('P10DT3H29M42S'), duration('PT2H24M'), duration('P-1DT-0.5S')
        duration('P1D') < duration('P2D'), date() < datetime() => null, null
        date('2023-02-29') => NumberOutOfRange
        date({year: 2024, day: 3}) => InvalidArgumentValue
        date({year: 2024, month: 1, week: 1}) => InvalidArgumentValue
        date({year: 2024, mnoth: 1}) => InvalidArgumentValue
        date({}) => InvalidArgumentValue
        date().hour => InvalidArgumentValue
        datetime({timezone: 'Mars/Olympus'}) => InvalidArgumentValue
        duration('P') => InvalidArgumentValue
        date('+999999999-12-31') + duration('P1D') => TemporalOverflow
        ",
    );
}

#[test]
fn points_and_vectors() {
    check(
        "
        point({longitude: 190, latitude: 1}), point({x: 1, y: null}) => point({x: -170.0, y: 1.0, crs: 'wgs-84'}), null
        point({x: 1, y: 2, z: 3}).srid, point.distance(point({x: 0, y: 0}), point({x: 3, y: 4})) => 9157, 5.0
        toInteger(point.distance(point({longitude: 0, latitude: 0}), point({longitude: 90, latitude: 60}))) => 10018758
        point.distance(point({x: 0, y: 0}), point({x: 0, y: 0, srid: 4326})) => null
        WITH [x IN [180, 0, 170, -170] | point({longitude: x, latitude: 0})] AS p RETURN [q IN p[..2] | point.withinBBox(q, p[2], p[3])] => [true, false]
        point({longitude: 0, latitude: 91}) => InvalidArgumentValue
        [v IN [[2, 0], [0, 1], [-1, 0]] | vector.similarity.cosine([1, 0], v)] => [1.0, 0.5, 0.0]
        vector.similarity.euclidean([1, 1, 1], [0, 0, 0.0]) => 0.25
        vector.similarity.cosine([1], [0]) => InvalidArgumentValue
        vector.similarity.euclidean([1], [1, 2]) => InvalidArgumentValue
        ",
    );
}
