/** The earlier name of `phoenixPubSub`, for programs that import it from here. */
export { phoenixPubSub as joinPubSub } from 'beamish';
