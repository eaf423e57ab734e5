// The test decides how long a job takes, and a busy machine starts slowly. So pm2 never gives up waiting.
const HOUR = 3_600_000;

module.exports = {
  apps: [
    {
      name: 'shop',
      script: 'src/main.ts',
      interpreter: 'node',
      exec_mode: 'cluster',
      instances: 2,
      listen_timeout: HOUR,
      kill_timeout: 2 * HOUR,
      // A crash must fail the test.
      autorestart: false,
      merge_logs: true,
      log_file: '../logs/shop.log',
    },
  ],
};
