/**
 * Takes the token out of the URL, so that no copied link and no bookmark has it. The browser keeps it for
 * reloads and other tabs. A cookie would not do, because it is also sent to the other ports of the host.
 * @returns an empty text if this browser has never opened the page with a token
 */
export function takeToken(): string {
  const { origin, pathname, search, hash } = location;
  // The server does not serve the page with a wrong token, so no link can replace the right one.
  const given = new URLSearchParams(search).get('token');
  if (given !== null) history.replaceState(null, '', `${origin}${pathname}${hash}`);
  // A proxy may serve several dashboards.
  const name = `beamish token ${pathname}`;
  try {
    if (given !== null) localStorage.setItem(name, given);
    return given ?? localStorage.getItem(name) ?? '';
  } catch {
    // The browser forbids this site to store data.
    return given ?? '';
  }
}
