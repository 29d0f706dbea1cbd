// Calls the controls of the demo, which are another process than the console.

const TOKEN = "demo-token";
let token = null;

/** Returns the token. It is moved out of the address, so that links can be shared without it. */
export function takeToken() {
  const given = location.hash.match(/^#token=(\w+)$/)?.[1];
  if (given) history.replaceState(null, "", location.pathname + location.search);
  token = given ?? token;
  try {
    if (given) localStorage.setItem(TOKEN, given);
    token ??= localStorage.getItem(TOKEN);
  } catch { /* without storage, the token lasts until the page is loaded again */ }
  return token;
}

/** Returns the state of the demo. Throws an error with a `status` if the controls refuse. */
export async function call(url, method, signal) {
  const response = await fetch(url, { method, signal, headers: { Authorization: `Bearer ${token}` } });
  const body = await response.json();
  if (!response.ok) throw Object.assign(new Error(body.error), { status: response.status });
  return body;
}
