const schema = {
  body: { type: 'object', required: ['name'], properties: { name: { type: 'string' } } },
  response: { 200: { type: 'object', properties: { text: { type: 'string' } } } },
};

export default async function greetings(app) {
  app.post('/', { schema }, async ({ body }) => {
    if (body.name === 'nobody') throw app.httpErrors.notFound();
    return { text: `Hello, ${body.name}` };
  });
}
