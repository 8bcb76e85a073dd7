use super::{check, edges};
use crate::languages::extract;
use crate::resolve::Relation;

#[test]
fn blocks_parameters_and_hoisting_shadow() {
    for path in ["m.js", "m.ts"] {
        let text = "
function run() {}
function byParameter({ run }) {
    run(); // => run unknown_receiver
}
function byBlock(xs) {
    { const run = xs[0]; run(); } // => run dynamic
    xs.map(run => run()); // => run dynamic
    for (const run of xs) run(); // => run dynamic
    try {} catch (run) { run(); } // => run dynamic
    run(); // => run PATH:run
}
function byHoisting(x) {
    run(); // => run dynamic
    { var run = x; }
}
function byArrow() {
    const run = () => {};
    run(); // => run PATH:byArrow.run
}
";
        check(&[(path, &text.replace("PATH", path))]);
    }
}

#[test]
fn imports_tell_equal_names_apart() {
    check(&[
        (
            "tsconfig.json",
            "{ // comment\n\"compilerOptions\": { \"paths\": { \"@/*\": [\"./src/*\"], } } }",
        ),
        (
            "lib/package.json",
            r#"{ "name": "@my/lib", "main": "dist/index.js" }"#,
        ),
        ("lib/src/index.ts", "export const run = () => {};"),
        (
            "src/a.ts",
            "export function run(): void;\nexport function run() {}\nfunction hidden() {}\nexport default class Thing {}",
        ),
        (
            "src/b.ts",
            "function run() {}\nexport { run };\nexport const api = { get() {} };",
        ),
        (
            "src/all/index.ts",
            "export * from '../a';\nexport { run as start } from '../b';",
        ),
        (
            "src/main.tsx",
            "
import Default, { run as go } from './a.js';
import * as b from '@/b';
import { run, start, hidden } from './all';
import { run as shared } from '@my/lib';
import { run as foreign } from 'elsewhere';
go(); b.run(); // => go src/a.ts:run, run src/b.ts:run
run(); start(); hidden(); // => run src/a.ts:run, start src/b.ts:run, hidden not_found
shared(); foreign(); // => shared lib/src/index.ts:run, foreign external
b.api.get(); // => get src/b.ts:api.get
const view = <div><Default /></div>; // => Default src/a.ts:Thing
",
        ),
    ]);
}

#[test]
fn commonjs_exports_are_followed() {
    check(&[
        (
            "a.js",
            "function run() {}\nmodule.exports = { run, stop() {} };",
        ),
        ("b.js", "exports.run = function () {};"),
        (
            "c.js",
            "function C() {}\nC.prototype.run = function () {};\nmodule.exports = C;",
        ),
        (
            "main.js",
            "
const { run: go, stop } = require('./a');
const b = require('./b'), C = require('./c');
go(); stop(); // => go a.js:run, stop a.js:stop
b.run(); // => run b.js:run
new C().run(); // => C c.js:C, run c.js:C.run
",
        ),
    ]);
}

#[test]
fn methods_follow_types_and_inheritance() {
    let project = check(&[(
        "m.ts",
        "
interface Store { get(): void }
class Base { constructor() {} save() {} }
async function open(): Promise<Base> {}
class User extends Base implements Store {
    base = new Base(); // => Base m.ts:Base m.ts:Base.constructor
    constructor(private store: Store | null) {
        super(); // => super m.ts:Base.constructor
        this.get = this.get.bind(this);
    }
    get() {}
    async save(all: User[], anything: any) {
        super.save(); this.get(); // => save m.ts:Base.save, get m.ts:User.get
        this.store?.get(); this.base.save(); // => get m.ts:Store.get, save m.ts:Base.save
        all.forEach(() => this.get()); // => get m.ts:User.get, forEach external
        all.forEach(function () { this.get(); }); // => get unknown_receiver
        all[0].save(); // => save m.ts:User.save
        (await open()).save(); // => save m.ts:Base.save
        anything.save(); // => save unknown_receiver
    }
}
",
    )]);
    let expected = [
        "User -> m.ts:Base",
        "User -> m.ts:Store",
        "User.get -> m.ts:Store.get",
        "User.save -> m.ts:Base.save",
    ];
    assert_eq!(edges(&project, "m.ts", Relation::Implements), expected);
}

#[test]
fn symbols_have_signatures_and_docs() {
    let facts = extract(
        "a.ts",
        "/**\n * Adds.\n */\nexport const add = (a: number): number => a;",
    );
    let symbol = &facts.symbols[0];
    assert_eq!(
        (symbol.signature.as_str(), symbol.doc.as_str()),
        ("export const add = (a: number): number", "Adds.")
    );
}

#[test]
fn uses_that_are_not_calls_are_references() {
    let text = "
interface Shape {}
type Pair<T extends Shape> = Map<string, T>;
const LIMIT = 1;
function weight() {}
function mark() {}
class Box { get size() { return 1 } set size(to) {} @mark field = 1 }
function order(xs: Pair<Box>, box: Box, LIMIT: number): typeof weight {
    box.size = box.size + LIMIT;
    return <a key={weight}>{{ mark }}</a>;
}
";
    let project = super::project(&[("m.tsx", text)]);
    let mut found = edges(&project, "m.tsx", Relation::References);
    found.sort();
    found.dedup();
    let expected = [
        "Pair -> m.tsx:Shape",
        "order -> m.tsx:Box",
        "order -> m.tsx:Box.size",
        "order -> m.tsx:Box.size#2",
        "order -> m.tsx:Pair",
        "order -> m.tsx:mark",
        "order -> m.tsx:weight",
    ];
    assert_eq!(found, expected);
    assert_eq!(
        edges(&project, "m.tsx", Relation::Calls),
        ["Box -> m.tsx:mark"]
    );
}
