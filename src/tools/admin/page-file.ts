import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { DASHBOARD_FILE } from '../../core/own-files.ts';
import type { Answer } from './server.ts';

/** The browser runs only the script of the file, and the page can only talk to its own server. */
export async function dashboardPage(): Promise<Answer> {
  let body: string;
  try {
    // A browser turns CRLF into LF before it compares the hashes.
    body = (await readFile(DASHBOARD_FILE, 'utf8')).replaceAll('\r\n', '\n');
  } catch {
    return {
      status: 501,
      body: `the dashboard is missing: ${DASHBOARD_FILE}\nA bundled app does not contain it. Use: npx beamish dashboard\nIn a checkout of Beamish, run: npm run build\n`,
    };
  }
  const hashOf = (tag: string): string => {
    const [, text = ''] = new RegExp(`<${tag}[^>]*>([^]*?)</${tag}>`).exec(body) ?? [];
    return `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
  };
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf('script')}`,
    `style-src ${hashOf('style')}`,
    'img-src data:',
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ];
  return {
    status: 200,
    type: 'text/html; charset=utf-8',
    body,
    headers: { 'content-security-policy': policy.join('; '), 'referrer-policy': 'no-referrer' },
  };
}
