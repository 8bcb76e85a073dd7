/** Calls the method of a pack that a request of src/calls.rs stands for. */
export function call(pack, request) {
  const [[method, { ids, vector, query, seeds, id, symbol, from, to, ...options }]] = Object.entries(request);
  return pack[method](...[ids, vector, query, seeds, id, symbol, from, to].filter((it) => it !== undefined), options);
}
