import grpc from '@grpc/grpc-js';
import { Greeter } from './greeter.js';

const server = new grpc.Server();
server.addService(Greeter.service, {
  greet: (call, reply) => reply(null, { text: `Hello, ${call.request.name}` }),
  spell(call) {
    for (const text of call.request.name) call.write({ text });
    call.end();
  },
});
server.bindAsync(
  `${process.env.HOST}:${process.env.PORT}`,
  grpc.ServerCredentials.createInsecure(),
  (error) => {
    if (error) throw error;
  },
);
