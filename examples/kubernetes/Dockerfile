# This image has Git, which npm needs if package.json names a Git repository.
FROM node:26 AS packages
WORKDIR /app
COPY package*.json *.tgz ./
RUN npm ci --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=packages /app ./
COPY server.ts ./
USER node
# Written as a list and without npm, because only the first program of a container gets the signal to stop.
CMD ["node", "server.ts"]
