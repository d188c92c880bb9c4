// An application without a handler for SIGTERM, as most are: it exits at once, with calls in progress.
const fs = require("node:fs");
const http = require("node:http");

const instance = process.env.HOSTNAME;
const ledger = fs.openSync("/ledger", "a");

http.createServer((request, response) => {
  let id = "";
  request.on("data", (chunk) => (id += chunk));
  request.on("end", () => {
    fs.writeSync(ledger, `${id}\n`);
    if (process.env.FAULT) response.statusCode = 500;
    setTimeout(() => response.end(instance), 20);
  });
}).listen(9090);
