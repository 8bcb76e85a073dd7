// Usage: node answer.mjs PACKAGE_DIRECTORY PACK REQUESTS
// Answers a file of requests, in the form of src/calls.rs, through the JavaScript module. The product's tests compare the answers.

import { openAsBlob, readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

import { call } from "./call.mjs";

const [directory, file, requests] = process.argv.slice(2);
const { open } = await import(pathToFileURL(`${directory}/engram.js`));
const pack = await open(await openAsBlob(file), { cacheBytes: 8 << 20 });
const answers = [];
for (const request of JSON.parse(readFileSync(requests))) {
  answers.push(await call(pack, request).then((answer) => ({ answer }), ({ code, message }) => ({ error: { code, message } })));
}
console.log(JSON.stringify(answers));
