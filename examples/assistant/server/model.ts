/** Chooses the model. Any provider of the AI SDK fits here. */
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { standIn } from './stand-in.ts';

const { MODEL_URL, MODEL, MODEL_KEY } = process.env;
if (MODEL_URL && !MODEL)
  throw new Error(`MODEL_URL is set, but MODEL is not. Set it to the name of a model.`);

export const model =
  MODEL_URL && MODEL
    ? createOpenAICompatible({ name: 'model', baseURL: MODEL_URL, apiKey: MODEL_KEY })(MODEL)
    : standIn;
