import { notFound } from 'next/navigation';
import { Chat } from '../../chat/chat.tsx';
import { isId, LIVE_URL } from '../../server/settings.ts';

export default async function Page({ params }: { params: Promise<{ id: string }> }) {
  const { id } = await params;
  if (!isId(id)) notFound();
  return <Chat key={id} url={LIVE_URL} id={id} />;
}
