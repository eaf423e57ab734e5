import { warningFor } from '../../core/cluster/cookies.ts';
import { messageOf } from '../../core/errors.ts';
import { aliveOf, hostOf } from '../../core/node-name.ts';
import { addressElsewhere, unresolvableHost } from '../../core/platform/advice.ts';
import type { Env, Host } from '../../core/platform/index.ts';
import { existingCookie } from '../../core/platform/node/cookie-file.ts';
import { projectCluster, projectCookie } from '../../core/platform/node/project-cluster.ts';
import { isBlank } from '../../core/settings.ts';
import { type Report, reporter } from './finding.ts';
import { askPortMapper, listNodes, refusalOf } from './port-mapper.ts';

/** Whether a host means "this machine" on every machine. */
export const isLoopback = (host: string): boolean => /^(localhost$|127\.|::1$)/.test(host);

/** Returns an address of this machine that other machines can use. */
export const outerAddress = (env: Env): string | undefined => {
  const outer = env.host
    .interfaces()
    .filter(({ internal, address }) => !internal && !/^fe80:/i.test(address));
  return (outer.find(({ family }) => family === 'IPv4') ?? outer[0])?.address;
};

export async function checkOwnName(env: Env, name: string, report: Report): Promise<void> {
  const { ok, fails } = reporter(report, 'name');
  const host = hostOf(name);
  const outer = outerAddress(env);
  if (isLoopback(host)) {
    const hint = outer === undefined ? '' : `; for other machines, use the name "${aliveOf(name)}@${outer}"`;
    ok(`${name}: only nodes on this machine can connect to it${hint}`);
    return;
  }
  const own = new Set(env.host.interfaces().map(({ address }) => address));
  try {
    const addresses = await env.resolver.lookup(host);
    if (addresses.some((address) => own.has(address) || isLoopback(address))) ok(name);
    else fails(addressElsewhere(host));
  } catch (error) {
    fails(explainLookUp(error, name, outer));
  }
}

/** Says why the host of a node's name has no address. `from`: an address of that node, if one is known. */
export const explainLookUp = (error: unknown, name: string, from: string | undefined): string =>
  (error as { readonly code?: unknown }).code === 'ENOTFOUND'
    ? unresolvableHost(name, from)
    : `the DNS server does not answer, so the address of ${hostOf(name)} is unknown. ` +
      'Correct /etc/resolv.conf, add the host to /etc/hosts, or use IP addresses in the names of nodes.';

/** Whether a node on this machine gets this cookie if no option sets another one. */
export function isDefaultCookie({ host }: Env, cookie: string): boolean {
  try {
    return cookie === (host.variable('BEAMISH_COOKIE') ?? cookieFromFile(host));
  } catch {
    return false;
  }
}

function cookieFromFile(host: Host): string | undefined {
  const cookie = existingCookie((name) => host.variable(name));
  return cookie === undefined ? undefined : projectCookie(cookie);
}

/**
 * @returns `new` if there is no usable cookie; `generated` if Erlang or a node has created it; `chosen` if a
 *   person has chosen it
 */
export function checkCookie(
  { host }: Env,
  given: string | undefined,
  report: Report,
  /** Where `given` comes from. */
  source = '--cookie',
): 'new' | 'generated' | 'chosen' {
  const { ok, fails } = reporter(report, 'cookie');
  const chosen = given ?? host.variable('BEAMISH_COOKIE');
  if (chosen !== undefined) {
    const from = given === undefined ? 'BEAMISH_COOKIE' : source;
    if (isBlank(chosen)) {
      fails(`${from} is empty, so no node starts. Fill it, or remove it.`);
      return 'new';
    }
    ok(warningFor(from, [chosen]) ?? `comes from ${from}`);
    return 'chosen';
  }
  try {
    const cookie = existingCookie((name) => host.variable(name));
    if (cookie === undefined) {
      fails(
        'this account has no cookie. A node started here would create its own, which other machines and containers do not have. ' +
          'Set the same BEAMISH_COOKIE for all nodes.',
      );
      return 'new';
    }
    const isGenerated = /^[A-Z]{20}$/.test(cookie);
    const project = projectCluster();
    ok(
      `comes from the file .erlang.cookie${isGenerated ? ', which was generated here; all other machines need the same file' : ''}${
        project === undefined ? '' : `. ${project.file} gives this project a cluster of its own`
      }`,
    );
    return isGenerated ? 'generated' : 'chosen';
  } catch (error) {
    fails(messageOf(error));
    return 'new';
  }
}

export async function checkPortMapper(
  env: Env,
  port: number,
  timeoutMs: number,
  report: Report,
): Promise<void> {
  const { ok, fails } = reporter(report, 'port mapper');
  const at = { host: '127.0.0.1', port, timeoutMs };
  const found = await askPortMapper(env, at);
  if (found.type === 'nodes') ok(`runs on port ${port} of this machine, with ${listNodes(found.nodes)}`);
  else if (found.type === 'none') ok(`does not run on port ${port} yet; the first node here will start it`);
  else fails(refusalOf(found, at));
}
