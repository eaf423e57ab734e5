/** `useChat`, kept in step with a conversation that other windows change too. */
import { useChat } from '@ai-sdk/react';
import { connect } from 'beamish/browser';
import { useLatest, useStatus } from 'beamish/react';
import { useEffect, useEffectEvent, useMemo, useState } from 'react';
import type { Message } from '../server/conversation.ts';
import type { actors } from '../server/node.ts';
import { entityTransport } from './transport.ts';

/** Returns the saved messages. When their number grows, it loads the new ones. */
function useSaved(live: ReturnType<typeof connect<typeof actors>>, id: string, isConnected: boolean) {
  const { value: count, error } = useLatest(() => live.conversation(id).count(), [live, id]);
  const [saved, setSaved] = useState<Message[]>();
  const [problem, setProblem] = useState<Error>();
  useEffect(() => {
    if (count === undefined || !isConnected || (saved !== undefined && saved.length >= count)) return;
    let isCurrent = true;
    const load = async (messages: Message[]) => {
      for await (const message of live.conversation(id, { retry: true }).messages(messages.length)) {
        if (!isCurrent) return;
        messages.push(message);
      }
      if (!isCurrent) return;
      setSaved(messages);
      setProblem(undefined);
    };
    load([...(saved ?? [])]).catch((error) => isCurrent && setProblem(error));
    return () => {
      isCurrent = false;
    };
  }, [live, id, count, saved, isConnected]);
  return { saved, error: error ?? problem };
}

/** @param onRefused - gets the text of a question that the server has not taken */
export function useConversation(url: string, id: string, onRefused: (text: string, error: Error) => void) {
  const live = useMemo(() => connect<typeof actors>(url), [url]);
  const conversation = live.conversation(id, { retry: true });
  const isConnected = useStatus(live) === 'open';
  const { saved, error } = useSaved(live, id, isConnected);
  const chat = useChat<Message>({
    id,
    transport: entityTransport(conversation),
    throttle: 50,
    onError: (error) => {
      const last = chat.messages.at(-1);
      if (last?.role !== 'user' || saved?.some((message) => message.id === last.id)) return;
      chat.setMessages(saved ?? []);
      onRefused(last.parts.map((part) => (part.type === 'text' ? part.text : '')).join(''), error);
    },
  });
  const isReading = chat.status === 'submitted' || chat.status === 'streaming';

  // The saved messages change when a turn begins or ends, whichever window has started it.
  const show = useEffectEvent(async (messages: Message[], signal: AbortSignal) => {
    const last = messages.at(-1);
    const isRunning = last?.role === 'user';
    if (isRunning && isReading && chat.messages.some((message) => message.id === last.id)) return;
    await chat.stop();
    if (signal.aborted) return;
    chat.clearError();
    chat.setMessages(messages);
    if (isRunning) await chat.resumeStream();
  });
  useEffect(() => {
    const controller = new AbortController();
    if (saved !== undefined) show(saved, controller.signal);
    return () => controller.abort();
  }, [saved]);

  return {
    messages: chat.messages,
    sendMessage: chat.sendMessage,
    // The two functions of `useChat` with these names would change only this window.
    stop: () => conversation.stop(),
    addToolApprovalResponse: (response: { id: string; approved: boolean }) =>
      conversation.decide(response.id, response.approved),
    isEmpty: saved?.length === 0 && chat.messages.length === 0,
    isLoaded: saved !== undefined,
    isBusy: isReading || saved?.at(-1)?.role === 'user',
    isConnected,
    error: error ?? chat.error,
  };
}
