import { join } from 'node:path';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const definition = loadSync(join(import.meta.dirname, 'greeter.proto'));

export const { Greeter } = grpc.loadPackageDefinition(definition).greetings;
