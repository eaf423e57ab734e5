import { ApolloServer } from '@apollo/server';
import { startStandaloneServer } from '@apollo/server/standalone';

const typeDefs = `#graphql
  type Greeting {
    text: String!
  }

  type Query {
    greeting(name: String!): Greeting!
  }
`;
const resolvers = { Query: { greeting: (_, { name }) => ({ text: `Hello, ${name}` }) } };

const server = new ApolloServer({ typeDefs, resolvers });
const { url } = await startStandaloneServer(server, { listen: { port: Number(process.env.PORT) } });
console.log(`ready at ${url}`);
