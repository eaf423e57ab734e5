import mqtt from 'mqtt';

const client = mqtt.connect(process.env.BROKER_URL);
client.on('error', (error) => console.error(error.message));
client.on('connect', () => client.subscribe('names', { qos: 1 }));
client.on('message', (_topic, name) => client.publish(`greetings/${name}`, `Hello, ${name}`, { qos: 1 }));
