// Usage: node guide.mjs GUIDE
// Joins the `ts` blocks of the guide into one program, and its `text` blocks into the output that it must print.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

const SEPARATOR = "--- next block ---";
const blocks = readFileSync(process.argv[2], "utf8").matchAll(/(?<!-->\n)^```(ts|text)\n(.*?)^```/gms);
let [program, output] = ["declare const process: { env: Record<string, string> };\n", ""];
for (const [, language, text] of blocks) {
  const code = text.replace('"http://127.0.0.1:7400"', "process.env.ENGRAM_ENDPOINT");
  if (language === "ts") program += `console.log("${SEPARATOR}");\n${code}`;
  output += language === "ts" ? `${SEPARATOR}\n` : text;
}
mkdirSync("guide", { recursive: true });
writeFileSync("guide/examples.ts", program);
writeFileSync("guide/output.txt", output);
