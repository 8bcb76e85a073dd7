import { load } from "./store";
export function main() { return load("a"); }
