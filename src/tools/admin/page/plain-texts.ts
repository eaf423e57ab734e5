import { options, type VNode } from 'preact';
import { plainText } from '../../../core/plain-text.ts';

/** Attributes that the browser shows or reads to people. */
const SHOWN = ['title', 'aria-label', 'placeholder'] as const;

/** From now on, no text on the page can change how the words beside it look. The page's data stays exact. */
export function showPlainTexts(): void {
  const next = options.vnode;
  // Preact calls this for each element, and also for each text. Then `props` is the text.
  options.vnode = (node: VNode): void => {
    const { type, props } = node as { type: unknown; props: unknown };
    if (typeof props === 'string') node.props = plainText(props) as never;
    else if (typeof type === 'string') {
      const attributes = props as Record<string, unknown>;
      for (const name of SHOWN) {
        const text = attributes[name];
        if (typeof text === 'string') attributes[name] = plainText(text);
      }
    }
    next?.(node);
  };
}
