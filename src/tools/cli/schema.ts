import { checkName } from '../../durable/storage/backends/postgres/schema/names.ts';
import { schemaScript } from '../../durable/storage/backends/postgres/schema/schema.ts';
import type { Command } from './command.ts';
import { messageOf, UsageError } from './errors.ts';

export const schema: Command = {
  name: 'schema',
  summary: 'Prints the SQL that creates or migrates the schema of postgres().',
  synopsis: '',
  minArguments: 0,
  maxArguments: 0,
  flags: {
    schema: { type: 'string', value: 'NAME', help: 'the option schema of postgres() (default: beamish)' },
    role: { type: 'string', value: 'NAME', help: 'also grant this role what a node needs' },
    sender: { type: 'string', value: 'NAME', help: 'also let this role call send(), and nothing else' },
  },
  notes: [
    'A node creates the schema itself if its role may. Otherwise an administrator runs:',
    '  beamish schema --role shop | psql -v ON_ERROR_STOP=1 shop',
    'The role shop must exist. It may then read and change the rows of the schema, and call its functions.',
    'During a backup, a manual VACUUM or a long transaction, this script can fail with a lock timeout. You can run it again.',
    "The role that migrates must own Beamish's functions. New tables and functions go to the owner of the table states.",
    'PostgreSQL cancels an autovacuum that blocks the migration after deadlock_timeout, one second by default.',
    "After a migration, a node builds the indexes of existing rows concurrently. If the node's role may not, run the SQL from its log.",
    'An anti-wraparound vacuum blocks the migration until it ends. A migration undoes your ALTER FUNCTION on the functions of Beamish.',
    '',
    'With logical replication, publish the whole schema: CREATE PUBLICATION beamish FOR TABLES IN SCHEMA beamish',
    'Migrate each subscriber first. After the publisher has migrated, run ALTER SUBSCRIPTION … REFRESH PUBLICATION, or new tables get no rows.',
    'If the publisher came first, the subscriber gets the new version number without the migration, and nodes cannot use it.',
    'Replication may then stop with "missing replicated column", while the write-ahead log of the publisher grows.',
    'To recover, reset the subscriber to its previous version number, such as 7, and migrate it:',
    '  UPDATE beamish.beamish_version SET version = 7',
    "Start nodes on a subscriber only after you have dropped its subscription and advanced its sequences. While it replicates, they see the leases of the publisher's nodes, and get no keys.",
    '',
    'If you wrap send() in a SECURITY DEFINER function, give its owner USAGE on your sequences, or lastval() is 0 after a send.',
  ],
  async run(input, io) {
    const nameOf = (flag: string): string | undefined => {
      const name = input.text(flag);
      try {
        return name === undefined ? undefined : checkName(`--${flag}`, name);
      } catch (error) {
        throw new UsageError(messageOf(error));
      }
    };
    const script = schemaScript(nameOf('schema') ?? 'beamish', nameOf('role'), nameOf('sender'));
    for (const line of script.trimEnd().split('\n')) io.out(line);
  },
};
