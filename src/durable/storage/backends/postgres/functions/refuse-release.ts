/** The SQL function `refuse_release`, which raises the error of `versionCheck` in `../schema/schema.ts`. */

/** Our own SQLSTATE. It must stay, as must the signature: nodes use both after a later release migrates. */
export const TOO_NEW = 'ZB002';

export const refuseRelease = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.refuse_release(version integer, known integer) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
  RAISE 'it has version %, and this release of Beamish knows version %', version, known USING ERRCODE = '${TOO_NEW}';
END
$$;
`;
