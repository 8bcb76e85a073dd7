//! The ways in which projects map specifiers to files.

use std::sync::Arc;

use super::{Files, check, project};
use crate::languages::extract;

const RUN: &str = "export function run() {}";
const DEF: &str = "def run(): pass";
const FN: &str = "pub fn run() {}";

/// Checks where `run` leads if `importer` takes it from each specifier: to a file, or to a reason.
#[track_caller]
fn imports(files: Files, importer: &str, cases: &[(&str, &str)]) {
    for (specifier, expected) in cases {
        let end = if expected.contains('.') { ":run" } else { "" };
        let text = match importer.rsplit('.').next() {
            Some("py") => format!("from {specifier} import run\nrun() # => run {expected}{end}"),
            Some("rs") => format!("fn f() {{ {specifier}::run(); }} // => run {expected}{end}"),
            Some("go") => format!(
                "package a\nimport \"{specifier}\"\nfunc f() {{ lib.run() }} // => run {expected}{end}"
            ),
            Some("cjs") => format!("require('{specifier}').run() // => run {expected}{end}"),
            _ => format!("import {{ run }} from '{specifier}'\nrun() // => run {expected}{end}"),
        };
        check(&[files, &[(importer, &text)]].concat());
    }
}

#[test]
fn tsconfigs_inherit_from_any_file() {
    let paths = r#"{"compilerOptions": {"paths": {"@/*": ["../missing/*", "../src/*"]}},}"#;
    let wrong = r#"{"compilerOptions": {"paths": {"@/*": ["./other/*"]}}}"#;
    let template = r#"{"compilerOptions": {"paths": {"@/*": ["${configDir}/src/*"]}}}"#;
    for extends in [
        r#""./config/base.json""#,
        r#""./config/base""#,
        r#"".\\config\\loop.jsonc""#,
        r#"["./tsconfig.wrong.json", "./config/base.json", "@tsconfig/strictest"]"#,
        r#""@my/config""#,
        r#""@my/config/app""#,
        r#""./node_modules/@my/config/tsconfig.json""#,
    ] {
        let own = format!("\u{feff}// comment\n{{\"extends\": {extends}}}");
        let files = [
            ("tsconfig.json", own.as_str()),
            ("tsconfig.wrong.json", wrong),
            ("config/base.json", paths),
            (
                "config/loop.jsonc",
                r#"{"extends": ["../tsconfig.json", "./base"]}"#,
            ),
            (
                "shared/package.json",
                r#"{"name": "@my/config", "exports": {"./app": "./a.json"}}"#,
            ),
            ("shared/tsconfig.json", template),
            ("shared/a.json", template),
            ("src/a.ts", RUN),
            ("other/a.ts", RUN),
        ];
        let cases = [
            ("@/a", "src/a.ts"),
            ("@/a.js", "src/a.ts"),
            ("@/b", "not_found"),
        ];
        imports(&files, "src/main.ts", &cases);
    }
}

#[test]
fn the_project_that_includes_a_file_maps_its_imports() {
    let files = [
        (
            "tsconfig.json",
            r#"{"files": [], "references": [{"path": "./tsconfig.app.json"}, {"path": "./conf/node.json"}]}"#,
        ),
        (
            "tsconfig.app.json",
            r#"{"include": ["src/**/*.ts"], "compilerOptions": {"baseUrl": "src",
            "rootDirs": ["src", "generated"], "paths": {"x/*": ["*"], "x/deep/*": ["../tools/*"], "*": ["types/*"]}}}"#,
        ),
        (
            "conf/node.json",
            r#"{"include": ["../tools"], "compilerOptions": {"paths": {"x/*": ["../tools/*"]}}}"#,
        ),
        ("src/a.ts", RUN),
        ("tools/a.mts", RUN),
        ("generated/api.ts", RUN),
    ];
    let cases = [
        ("x/a", "src/a.ts"),
        ("a", "src/a.ts"),
        ("x/deep/a.mjs", "tools/a.mts"),
        ("./api", "generated/api.ts"),
        ("x/none", "not_found"),
        ("react", "external"),
    ];
    imports(&files, "src/main.ts", &cases);
    imports(&files, "tools/main.ts", &[("x/a", "tools/a.mts")]);
}

#[test]
fn a_large_monorepo_keeps_all_its_paths() {
    let paths = Vec::from_iter((0..1_000).map(|n| format!(r#""@org/l{n}": ["libs/l{n}"]"#)));
    let config = format!(
        r#"{{"compilerOptions": {{"paths": {{{}}}}}}}"#,
        paths.join(",")
    );
    let files = [
        ("tsconfig.base.json", config.as_str()),
        ("libs/l999/index.ts", RUN),
    ];
    imports(&files, "a.ts", &[("@org/l999", "libs/l999/index.ts")]);
}

#[test]
fn packages_lead_to_their_sources() {
    let files = [
        ("package.json", r#"{"workspaces": ["packages/*"]}"#),
        (
            "app/package.json",
            r##"{"imports": {"#lib/*": {"types": "./none/*.d.ts", "default": "./dist/lib/*.js"}, "#dep": "core"},
            "dependencies": {"renamed": "workspace:core@*", "linked": "file:../vendor", "gone": "workspace:*", "extra": "^1"}}"##,
        ),
        ("app/src/lib/a.ts", RUN),
        (
            "packages/core/package.json",
            r#"{"name": "core", "exports": {
            ".": {"types": "./dist/main.d.ts", "import": "./dist/esm/main.mjs", "require": "./legacy.cjs"},
            "./tools/*": "./dist/features/*/index.js", "./built": "./target/js/extra.js"}}"#,
        ),
        (
            "packages/core/tsconfig.build.json",
            r#"{"compilerOptions": {"rootDir": "code", "outDir": "target/js"}}"#,
        ),
        ("packages/core/src/main.ts", RUN),
        ("packages/core/src/index.ts", RUN),
        ("packages/core/legacy.cjs", "exports.run = function () {}"),
        ("packages/core/src/features/one/index.ts", RUN),
        ("packages/core/code/extra.ts", RUN),
        ("copy/package.json", r#"{"name": "core"}"#),
        ("vendor/package.json", r#"{"main": "entry"}"#),
        ("vendor/entry.js", RUN),
    ];
    let main = "packages/core/src/main.ts";
    let cases = [
        ("core", main),
        ("renamed", main),
        ("#dep", main),
        ("../../packages/core", main),
        ("../../packages/core/dist/main.js", main),
        ("core/tools/one", "packages/core/src/features/one/index.ts"),
        ("core/built", "packages/core/code/extra.ts"),
        ("#lib/a", "app/src/lib/a.ts"),
        ("linked", "vendor/entry.js"),
        ("core/tools/two", "not_found"),
        ("gone", "not_found"),
        ("#other", "not_found"),
        ("~/unknown", "not_found"),
        ("@features/one", "not_found"),
        ("extra", "external"),
        ("node:fs", "external"),
        ("./style.css?inline", "external"),
    ];
    imports(&files, "app/src/use.ts", &cases);
    imports(
        &files,
        "app/use.cjs",
        &[("core", "packages/core/legacy.cjs")],
    );
}

#[test]
fn an_entry_that_only_loads_the_build_leads_to_the_source() {
    let manifest =
        r#"{"name": "view", "exports": {"import": "./index.mjs", "require": "./index.js"}}"#;
    let files = [
        ("view/package.json", manifest),
        ("view/index.mjs", "export * from './index.js'"),
        (
            "view/index.js",
            "if (dev) module.exports = require('./dist/view.cjs.js')",
        ),
        ("view/src/index.ts", RUN),
    ];
    imports(&files, "app.ts", &[("view", "view/src/index.ts")]);
}

#[test]
fn the_aliases_of_tools_are_followed() {
    for (path, text) in [
        (
            "vite.config.ts",
            "export default defineConfig({ resolve: { alias: { 'x': fileURLToPath(new URL('./src', import.meta.url)) } } })",
        ),
        (
            "vite.config.js",
            "const r = p => resolve(__dirname, p); const alias = [{ find: /^x\\//, replacement: `${r('src')}/` }]; export default { resolve: { alias } }",
        ),
        (
            "vitest.config.mts",
            "export default { test: { alias: { 'x/': new URL('./src/', import.meta.url).pathname } } }",
        ),
        (
            "build/webpack.base.js",
            "const root = path.join(__dirname, '..'); module.exports = { resolve: { alias: { x: root + '/src' } } }",
        ),
        (
            "next.config.js",
            "module.exports = { webpack(c) { c.resolve.alias['x'] = path.resolve('src') } }",
        ),
        (
            "vue.config.js",
            "module.exports = { chainWebpack: c => c.resolve.alias.set('y', resolve('y')).set('x', resolve('src')) }",
        ),
        (
            "jest.config.js",
            r"module.exports = { moduleNameMapper: { '\\.(css|less)$': 'proxy', '^x/(.*)$': '<rootDir>/src/$1' } }",
        ),
        (
            "package.json",
            r#"{"jest": {"rootDir": "src", "moduleNameMapper": {"^x/(.*)$": "<rootDir>/$1"}}}"#,
        ),
        (
            ".babelrc",
            r#"{"plugins": [["module-resolver", {"alias": {"^x/(.+)": "./src/\\1"}}]]}"#,
        ),
        (
            "svelte.config.js",
            "export default { kit: { alias: { 'x/*': 'src/*' } } }",
        ),
        (
            "deno.jsonc",
            r#"{"imports": {"x/": "./none/"}, "scopes": {"./app/": {"x/": "./src/"}}}"#,
        ),
        ("deno.json", r#"{"importMap": "./maps/all.json"}"#),
    ] {
        let files = [
            (path, text),
            ("maps/all.json", r#"{"imports": {"x/": "../src/"}}"#),
            ("src/lib/a.ts", RUN),
        ];
        let cases = [
            ("x/lib/a", "src/lib/a.ts"),
            ("$lib/a", "src/lib/a.ts"),
            ("x/b", "not_found"),
            ("xy", "external"),
        ];
        imports(&files, "app/main.ts", &cases);
    }
    let computed =
        "let a = b + b, b = a + a; export default { alias: { x: a, react: 'preact/compat' } }";
    let cases = [
        ("x/y", "not_found"),
        ("react", "external"),
        ("$app/state", "external"),
    ];
    let package = ("package.json", r#"{"dependencies": {"preact": "10"}}"#);
    imports(&[("vite.config.js", computed), package], "main.ts", &cases);
}

#[test]
fn a_glob_import_of_a_missing_module_may_bring_any_name() {
    check(&[
        (
            "a.py",
            "from .gone import *\nrun() # => run unknown_receiver",
        ),
        ("all.ts", "export * from 'react'\nexport * from './gone'"),
        (
            "b.ts",
            "import { run } from './all'\nrun() // => run unknown_receiver",
        ),
    ]);
}

#[test]
fn names_that_need_no_import_are_not_external() {
    check(&[
        (
            "host.d.ts",
            "declare namespace Host { export function open(): void }",
        ),
        ("use.ts", "Host.open() // => open unknown_receiver"),
        ("web/lib.js", "function shared() {}"),
        (
            "web/page.js",
            "shared(); useUser(); // => shared not_found, useUser external",
        ),
        ("site/package.json", r#"{"devDependencies": {"nuxt": "4"}}"#),
        ("site/composables/user.ts", "export function useUser() {}"),
        (
            "site/page.ts",
            "useUser(); fetch(); // => useUser site/composables/user.ts:useUser, fetch external",
        ),
    ]);
}

#[test]
fn python_projects_say_where_their_packages_are() {
    for (path, text) in [
        (
            "pyproject.toml",
            "[tool.setuptools]\npackage-dir = {'' = 'code/py'}",
        ),
        (
            "pyproject.toml",
            "[tool.setuptools.packages.find]\nwhere = ['code/py']",
        ),
        (
            "pyproject.toml",
            "[tool.poetry]\npackages = [{include = 'shop', from = 'code/py'}]",
        ),
        (
            "pyproject.toml",
            "[tool.hatch.build.targets.wheel]\npackages = ['code/py/shop']",
        ),
        (
            "pyproject.toml",
            "[tool.pytest.ini_options]\npythonpath = ['.', 'code/py']",
        ),
        ("pytest.ini", "[pytest]\npythonpath = . code/py"),
        ("setup.cfg", "[options]\npackage_dir =\n    = code/py\n"),
        ("setup.py", "setup(package_dir={'shop': 'code/py/shop'})"),
    ] {
        let files = [
            (path, text),
            ("code/py/shop/cart.py", DEF),
            ("other/shop/cart.py", DEF),
        ];
        let cases = [
            ("shop.cart", "code/py/shop/cart.py"),
            ("shop.none", "unknown_receiver"),
        ];
        imports(&files, "tests/test_a.py", &cases);
    }
    let files = [
        ("core/pyproject.toml", "[project]\nname = 'acme-core'"),
        ("core/src/acme/core/a.py", DEF),
        ("core/src/single.py", DEF),
        ("web/setup.py", "setup(package_dir={'site_kit': 'lib'})"),
        ("web/lib/__init__.py", DEF),
        ("web/acme/web.py", DEF),
        ("scripts/helper.py", DEF),
        ("scripts/json.py", DEF),
        ("web/lib/redis.py", DEF),
    ];
    let cases = [
        ("acme.core.a", "core/src/acme/core/a.py"),
        ("acme.web", "web/acme/web.py"),
        ("single", "core/src/single.py"),
        ("site_kit", "web/lib/__init__.py"),
        ("json", "external"),
        ("redis", "external"),
    ];
    imports(&files, "web/tests/test_a.py", &cases);
    imports(&files, "main.py", &cases);
    check(&[
        files[6],
        (
            "a.py",
            "from helper import run\nrun() # => run unknown_receiver",
        ),
    ]);
}

#[test]
fn crates_are_found_under_any_name() {
    let files = [
        (
            "Cargo.toml",
            "[workspace.dependencies]\nshared = { path = 'a', package = 'a-core' }\n[patch.crates-io]\npatched = { path = 'p' }",
        ),
        (
            "app/Cargo.toml",
            "[package]\nname = 'app'\n[dependencies]\nshared.workspace = true\npatched = '1'\nb = '1'\n\
            lost = { path = 'none' }\nmy-alias = { path = '../a', package = 'a-core' }\n[target.'cfg(unix)'.dev-dependencies]\nc-sys.path = '../c'",
        ),
        ("a/Cargo.toml", "[package]\nname = 'a-core'"),
        ("a/src/lib.rs", FN),
        ("b/Cargo.toml", "[package]\nname = 'b'"),
        ("b/src/lib.rs", FN),
        (
            "c/Cargo.toml",
            "[package]\nname = 'c-sys'\n[lib]\nname = 'sea'\npath = 'src/sea.rs'",
        ),
        (
            "c/src/sea.rs",
            "pub fn run() { crate::run(); } // => run c/src/sea.rs:run",
        ),
        ("c/src/main.rs", FN),
        ("p/Cargo.toml", "[package]\nname = 'patched'"),
        ("p/src/lib.rs", FN),
    ];
    let cases = [
        ("shared", "a/src/lib.rs"),
        ("my_alias", "a/src/lib.rs"),
        ("sea", "c/src/sea.rs"),
        ("patched", "p/src/lib.rs"),
        ("lost", "not_found"),
        ("b", "external"),
    ];
    imports(&files, "app/src/main.rs", &cases);
}

#[test]
fn go_modules_are_replaced_and_chosen_by_the_workspace() {
    let lib = "package lib\nfunc run() {}";
    let files = [
        (
            "go.work",
            "go 1.22\nuse (\n\t./app // the program\n\t\"./new lib\"\n)\n",
        ),
        (
            "app/go.mod",
            "module a.io/app\nreplace (\n\tup.io/lib v1.0.0 => ../fork\n)\nreplace gone.io/lib => ../gone",
        ),
        ("fork/go.mod", "module a.io/fork"),
        ("fork/a.go", lib),
        ("new lib/go.mod", "module a.io/lib"),
        ("new lib/a.go", lib),
        ("old/go.mod", "module a.io/lib"),
        ("old/a.go", lib),
    ];
    let cases = [
        ("up.io/lib", "fork/a.go"),
        ("a.io/lib", "new lib/a.go"),
        ("other.io/lib", "external"),
    ];
    imports(&files, "app/a.go", &cases);
    imports(
        &files,
        "app/a.go",
        &[
            ("a.io/app/lib", "unknown_receiver"),
            ("gone.io/lib", "unknown_receiver"),
        ],
    );
}

#[test]
fn an_edit_of_a_base_reaches_the_files_that_inherit_it() {
    let mut project = project(&[
        ("tsconfig.json", r#"{"extends": "./base.json"}"#),
        ("base.json", r#"{"compilerOptions": {"baseUrl": "a"}}"#),
        ("main.ts", "import 'x'"),
    ]);
    let keys = project.resolve("main.ts").keys;
    let edited = extract("base.json", r#"{"compilerOptions": {"baseUrl": "b"}}"#);
    let changed = project.insert("base.json", Arc::new(edited));
    assert!(changed.iter().any(|key| keys.contains(key)));
}

#[test]
fn repositories_find_each_other_by_package_name() {
    let mut project = project(&[
        ("lib/Cargo.toml", "[package]\nname = 'my-lib'"),
        ("lib/src/lib.rs", FN),
        (
            "app/Cargo.toml",
            "[package]\nname = 'app'\n[dependencies]\nmy-lib = { git = 'x' }",
        ),
        ("app/src/main.rs", "fn main() { my_lib::run() }"),
    ]);
    assert_eq!(project.resolve("app/src/main.rs").references, []);
    project.hold_repositories();
    let calls = super::edges(&project, "app/src/main.rs", crate::resolve::Relation::Calls);
    assert_eq!(calls, ["main -> lib/src/lib.rs:run"]);
}
