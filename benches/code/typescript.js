// Prints what the TypeScript compiler knows about the calls of some files. See oracles.py.
// Usage: node typescript.js COMPILER ROOT < JSON list of paths
const fs = require("fs");
const path = require("path");
const [compiler, root] = process.argv.slice(2);
const ts = require(compiler);

const files = JSON.parse(fs.readFileSync(0, "utf8")).map((file) => path.join(root, file));
const host = { ...ts.sys, onUnRecoverableConfigFileDiagnostic() {} };
const config = ts.getParsedCommandLineOfConfigFile(path.join(root, "tsconfig.json"), {}, host);
const program = ts.createProgram(files, {
  ...config?.options,
  allowImportingTsExtensions: true,
  jsx: ts.JsxEmit.Preserve,
  lib: undefined,
  module: ts.ModuleKind.Preserve,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  noEmit: true,
  target: ts.ScriptTarget.ESNext,
});
const checker = program.getTypeChecker();

function position(node) {
  const file = node.getSourceFile();
  const { line, character } = file.getLineAndCharacterOfPosition(node.getStart());
  const before = file.text.slice(node.getStart() - character, node.getStart());
  return [path.relative(root, file.fileName), line + 1, Buffer.byteLength(before)];
}

function place(declaration) {
  const name = ts.getNameOfDeclaration(declaration);
  const [file, line] = position(name ?? declaration);
  return [file, line, name ? (name.text ?? name.getText()) : "default"];
}

function places(symbol) {
  const isAlias = symbol && symbol.flags & ts.SymbolFlags.Alias;
  return ((isAlias ? checker.getAliasedSymbol(symbol) : symbol)?.declarations ?? []).map(place);
}

function calledName(node) {
  let callee;
  if (ts.isCallExpression(node) || ts.isNewExpression(node) || ts.isDecorator(node)) {
    callee = node.expression;
  } else if (ts.isTaggedTemplateExpression(node)) {
    callee = node.tag;
  } else if (ts.isJsxOpeningLikeElement(node)) {
    callee = node.tagName;
  }
  while (callee && (ts.isNonNullExpression(callee) || ts.isParenthesizedExpression(callee))) {
    callee = callee.expression;
  }
  const name = callee && ts.isPropertyAccessExpression(callee) ? callee.name : callee;
  return name && ts.isMemberName(name) ? name : undefined;
}

/** The types whose members a class, an interface or an object literal implements. */
function bases(node) {
  if (ts.isObjectLiteralExpression(node)) {
    const isNamed = ts.isVariableDeclaration(node.parent) && node.parent.type;
    return isNamed ? [checker.getTypeFromTypeNode(node.parent.type)] : [];
  }
  const clauses = node.heritageClauses ?? [];
  return clauses.flatMap((clause) => clause.types.map((it) => checker.getTypeAtLocation(it)));
}

const answers = { calls: [], overrides: [] };

function visit(node) {
  const name = calledName(node);
  if (name) {
    const named = places(checker.getSymbolAtLocation(name));
    const values = named.length ? places(checker.getTypeAtLocation(name).symbol) : [];
    answers.calls.push([position(name), named, values]);
  }
  for (const base of bases(node)) {
    for (const member of node.members ?? node.properties) {
      const text = member.name?.text;
      const inherited = base.getProperties().find((it) => it.name === text);
      answers.overrides.push(...places(inherited).map((it) => [place(member), it]));
    }
  }
  ts.forEachChild(node, visit);
}

files.forEach((file) => visit(program.getSourceFile(file)));
console.log(JSON.stringify(answers));
