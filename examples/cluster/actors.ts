import { actor } from 'beamish';
import type { MemberName } from './events.ts';

/** Each member (a Node.js process with one node) runs one actor, which has this name in the whole cluster. */
export const ACTORS = { ada: 'shouter', ben: 'mirror', cyd: 'counter' } as const;

export const Talker = actor('talker', (_self, member: MemberName, greeted: (text: string) => void) => {
  let calls = 0;
  return {
    say: (text: string) => {
      calls += 1;
      return answer(member, String(text));
    },
    /** Nodes that join from another terminal call this method. The screen shows their text. */
    greet: (text: unknown) => {
      calls += 1;
      greeted(String(text));
      return `${answer(member, String(text))} (from Node.js ${process.versions.node}, called ${plural(calls, 'time')})`;
    },
  };
});

/** One member spawns this actor on another member. */
export const Scout = actor('scout', () => ({ where: () => `OS process ${process.pid}` }));

const segmenter = new Intl.Segmenter(undefined, { granularity: 'grapheme' });

export function answer(member: MemberName, text: string): string {
  if (member === 'ada') return text.toLocaleUpperCase('en');
  if (member === 'ben') {
    const characters = Array.from(segmenter.segment(text), ({ segment }) => segment);
    return characters.reverse().join('');
  }
  const words = text.split(/\s+/).filter((word) => word !== '').length;
  const letters = text.match(/\p{L}/gu)?.length ?? 0;
  return `${plural(words, 'word')}, ${plural(letters, 'letter')}`;
}

/** `1 word`, `2 words` */
function plural(count: number, word: string): string {
  return `${count} ${word}${count === 1 ? '' : 's'}`;
}
