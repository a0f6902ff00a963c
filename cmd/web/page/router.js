// The address of a view: #/VIEW/NAME?PARAMETERS. A fragment works under any path prefix.

export function route() {
  const [, path, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/s);
  const [view, encoded = ""] = path.split("/");
  let name = encoded;
  try {
    name = decodeURIComponent(encoded);
  } catch {
    // A mistyped escape stays as it is, and the view reports the unknown name.
  }
  return {view, name, parameters: Object.fromEntries(new URLSearchParams(query))};
}

export function href(view, name = "", parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, v]) => v)));
  return `#/${view}${name && `/${encodeURIComponent(name)}`}${query && `?${query}`}`;
}

// The current view with some parameters changed. An empty value removes its parameter.
export function hrefWith(changes) {
  const {view, name, parameters} = route();
  return href(view, name, {...parameters, ...changes});
}

// Goes to hrefWith(changes) without a new entry in the browser's history.
export function replaceParameters(changes) {
  history.replaceState(null, "", hrefWith(changes));
  dispatchEvent(new Event("hashchange"));
}
