// The state of a view is in the address's fragment, such as `#/search?space=notes&q=tea`, which is never sent.

/** @typedef {Record<string, string | null | undefined>} Params */

export function currentRoute() {
  const [, view = "", query = ""] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { view, params: new URLSearchParams(query) };
}

/**
 * @param {string} view
 * @param {Params} params
 */
export function href(view, params) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) if (value) query.set(name, value);
  return `#/${view}?${query}`;
}

/**
 * Opens a view, also if it is open already.
 * @param {string} view
 * @param {Params} params
 */
export function navigate(view, params) {
  const target = href(view, params);
  if (target === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = target;
}

/**
 * Records a change that the open view has already shown.
 * @param {Params} changes
 */
export function amendRoute(changes) {
  const { view, params } = currentRoute();
  history.replaceState(null, "", href(view, { ...Object.fromEntries(params), ...changes }));
}

/**
 * The parts of `notes@idea:v1{ann}`. `branch` is `notes@idea`, or the root itself, and `revision` is all but the scope.
 * @param {string} space
 */
export function partsOf(space) {
  const [, revision, scope = ""] = /^([^{]*)(?:\{(.*)\})?/s.exec(space) ?? ["", ""];
  const [branch] = revision.split(":");
  return { root: branch.split("@")[0], branch, point: revision.slice(branch.length + 1), revision, scope };
}

/**
 * @param {string} revision
 * @param {string} scope
 */
export const inScope = (revision, scope) => (scope ? `${revision}{${scope}}` : revision);

/**
 * `notes@idea{ann}` for `notes@idea:v1{ann}`.
 * @param {string} space
 */
export function withoutPoint(space) {
  const { branch, scope } = partsOf(space);
  return inScope(branch, scope);
}
