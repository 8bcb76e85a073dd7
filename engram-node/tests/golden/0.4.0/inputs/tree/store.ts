export function load(id: string) { return id; }
export class Store { get(id: string) { return load(id); } }
