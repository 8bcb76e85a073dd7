//! Vue and Svelte files.

use std::collections::BTreeSet;

use super::{Files, check, project, target};
use crate::languages::extract;

const LIB: &str =
    "export function format() {}\nexport const count = writable(0)\nexport function tip() {}";

const VUE: &str = r#"<!-- <script>ignored()</script> -->
<template>
  <user-card v-for="(it, at) in list()" :class="{ a: größe(it) > 1 }" @click="save" v-focus>
    <template #row="{ item }">{{ format(item) }} < 3 unused()</template>
  </user-card>
  <Global @close="open = false; close()" title="unused()" />
</template>
<script lang="ts">export default { name: 'x' }</script>
<script setup lang="ts" generic="T extends Map<A, B>">
import UserCard from './Card.vue'
import { format } from './lib'
function save(a: number) { format() } // => format lib.ts:format
function list() {}
function größe() {}
function close() {}
function colour() {}
function unused() {}
const vFocus = () => {}
</script>
<style>a { color: v-bind('colour()') }</style>
<docs><Unused /> {{ unused() }}</docs>
"#;

const SVELTE: &str = r#"<script context="module">export function load() {}</script>
<script lang="ts">
	import Card from './Card.svelte';
	import { format, count, tip } from './lib';
	function save(a: number) { format($count) } // => format lib.ts:format
	function list() {}
	function key() {}
	function unused() {}
</script>
<svelte:head><script type="application/ld+json">{"a": 1}</script></svelte:head>
{#each list() as { id }, at (key(id))}
	<Card onclick={() => save(at > 1 ? '}' : `${id}}`)} style={{ a: 1 }} {...rest} />
{:else}
	<p use:tip class="a {format()}">It's unused() {a}{b}</p>
{/each}
<style>p { color: red }</style>
"#;

/// `LINE TARGET` for what the lines of `path` outside `scripts` use.
fn used(files: Files, path: &str, scripts: std::ops::RangeInclusive<u32>) -> Vec<String> {
    let project = check(files);
    let facts = project.facts(path).unwrap();
    assert!(!facts.has_syntax_errors && !facts.is_truncated);
    let references = project.resolve(path).references.into_iter();
    let outside = references.filter(|it| !scripts.contains(&it.line));
    Vec::from_iter(BTreeSet::from_iter(
        outside.map(|it| format!("{} {}", it.line, target(&it))),
    ))
}

#[test]
fn a_vue_template_uses_functions_and_components() {
    let files = [
        ("App.vue", VUE),
        ("lib.ts", LIB),
        ("Card.vue", "<template><p/></template>"),
        (
            "components/global.vue",
            "<script>export default {}</script>",
        ),
    ];
    let expected = [
        "20 App.vue:colour",
        "3 App.vue:größe",
        "3 App.vue:list",
        "3 App.vue:save",
        "3 App.vue:vFocus",
        "3 Card.vue",
        "4 lib.ts:format",
        "6 App.vue:close",
        "6 components/global.vue",
    ];
    assert_eq!(used(&files, "App.vue", 8..=19), expected);
    let save = &extract("App.vue", VUE).symbols[0];
    assert_eq!(
        (save.start_line, &VUE[save.bytes.start as usize..][..13]),
        (12, "function save")
    );
}

#[test]
fn a_svelte_template_uses_functions_and_components() {
    let main = "import { load } from './App.svelte'\nload() // => load App.svelte:load";
    let files = [
        ("App.svelte", SVELTE),
        ("lib.ts", LIB),
        ("Card.svelte", ""),
        ("main.js", main),
    ];
    let expected = [
        "11 App.svelte:key",
        "11 App.svelte:list",
        "12 App.svelte:save",
        "12 Card.svelte",
        "14 lib.ts:format",
        "14 lib.ts:tip",
    ];
    assert_eq!(used(&files, "App.svelte", 1..=9), expected);
    let references = project(&files).resolve("App.svelte").references;
    assert!(
        references
            .iter()
            .any(|it| it.line == 5 && target(it) == "lib.ts:count")
    );
}

#[test]
fn code_that_is_not_read_makes_the_file_partial() {
    for text in [
        "<template lang='pug'>\np {{ f() }}</template>",
        "<script lang=coffee>f()</script>",
    ] {
        assert!(extract("a.vue", text).is_truncated, "{text}");
    }
    let facts = extract(
        "a.vue",
        "<template>{{ ( }}</template><script>function f() {}</script>",
    );
    assert_eq!((facts.has_syntax_errors, facts.symbols.len()), (true, 1));
}

#[test]
fn a_file_that_ends_anywhere_keeps_its_symbols_within_it() {
    for (path, text) in [("a.vue", VUE), ("a.svelte", SVELTE)] {
        for (end, _) in text.char_indices() {
            let symbols = extract(path, &text[..end]).symbols;
            assert!(symbols.iter().all(|it| it.bytes.end as usize <= end));
        }
    }
}
