import { main } from "./main";
export function again() { return main(); }
