// The driver of the libraries for Node. See drivers in clients_test.go for its requests.
"use strict";

const { once } = require("node:events");
const http = require("node:http");
const http2 = require("node:http2");
const { buffer } = require("node:stream/consumers");
const { promisify } = require("node:util");
const { create, fromBinary, toBinary } = require("@bufbuild/protobuf");
const { StringValueSchema } = require("@bufbuild/protobuf/wkt");
const { encodeEnvelope } = require("@connectrpc/connect/protocol");
const { createGrpcTransport } = require("@connectrpc/connect-node");
const grpcJS = require("@grpc/grpc-js");
const olderGrpcJS = require("grpc-js-1.12");
const undici = require("undici");

const grpcPath = "/calls.Echo/Call";
const envelopeLength = 5;
const encode = (value) => Buffer.from(toBinary(StringValueSchema, create(StringValueSchema, { value })));
const decode = (bytes) => fromBinary(StringValueSchema, bytes).value;

function openGrpcJS(grpc, addr, timeout) {
  // Channels would otherwise share their connection with those of earlier sessions.
  const client = new grpc.Client(addr, grpc.credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
  const unary = promisify(client.makeUnaryRequest.bind(client));
  return (id) => unary(grpcPath, encode, decode, id, { deadline: Date.now() + timeout });
}

function openConnect(addr, timeout) {
  const transport = createGrpcTransport({ baseUrl: `http://${addr}` });
  const parent = { typeName: "calls.Echo" };
  const method = { parent, name: "Call", methodKind: "unary", input: StringValueSchema, output: StringValueSchema };
  return async (value) => {
    const response = await transport.unary(method, undefined, timeout, {}, { value });
    return response.message.value;
  };
}

// connect-node can raise this error outside of any call, also at a server's own GOAWAY. That must not end the other libraries.
process.on("uncaughtException", (error) => {
  if (error.rawMessage !== "received GOAWAY without any open streams") throw error;
  console.error(error);
});

function openUndici(addr, timeout) {
  const pool = new undici.Pool(`http://${addr}`);
  return async (id) => {
    const { statusCode, body } = await pool.request({ method: "POST", path: "/call", body: id, signal: AbortSignal.timeout(timeout) });
    const text = await body.text();
    if (statusCode !== 200) throw new Error(`status ${statusCode}: ${text}`);
    return text;
  };
}

// A gateway sends the headers of its own client on one session. Node leaves reconnecting to the application, and this one does it only
// after a call has failed.
function openGateway(addr, timeout, headers) {
  const connect = () => http2.connect(`http://${addr}`).on("error", console.error);
  let session = connect();
  return async (message) => {
    try {
      const signal = AbortSignal.timeout(timeout);
      const stream = session.request({ ":method": "POST", ...headers }, { signal }).end(message);
      const [[response], body] = await Promise.all([once(stream, "response", { signal }), buffer(stream)]);
      if (response[":status"] !== 200 || body.length === 0) throw new Error(JSON.stringify(response));
      return body;
    } catch (error) {
      if (session.closed || session.destroyed) session = connect();
      throw error;
    }
  };
}

function openGrpcGateway(addr, timeout, userAgent) {
  const headers = { ":path": grpcPath, "user-agent": userAgent, "content-type": "application/grpc", te: "trailers" };
  const forward = openGateway(addr, timeout, headers);
  return async (id) => {
    const body = await forward(encodeEnvelope(0, encode(id)));
    return decode(body.subarray(envelopeLength));
  };
}

const libraries = {
  "/grpc-js": (addr, timeout) => openGrpcJS(grpcJS, addr, timeout),
  "/grpc-js-1.12": (addr, timeout) => openGrpcJS(olderGrpcJS, addr, timeout),
  "/connect-node": openConnect,
  "/undici": openUndici,
  "/gateway-for-curl": (addr, timeout) => openGateway(addr, timeout, { ":path": "/call", "user-agent": "curl/8.5.0" }),
  "/gateway-for-grpc-go": (addr, timeout) => openGrpcGateway(addr, timeout, "grpc-go/1.76.0"),
  "/gateway-for-grpc-js": (addr, timeout) => openGrpcGateway(addr, timeout, "grpc-node-js/1.14.7"),
};
const sessions = new Map();

// There is no timeout for idle connections, whose end could fail a request of the test.
http.createServer({ keepAliveTimeout: 0 }, async (request, response) => {
  const url = new URL(request.url, "http://localhost");
  const { host, port, timeout, session, id } = Object.fromEntries(url.searchParams);
  if (!sessions.has(session)) sessions.set(session, libraries[url.pathname](`${host}:${port}`, 1000 * timeout));
  try {
    response.end(await sessions.get(session)(id));
  } catch (error) {
    response.writeHead(502).end(String(error));
  }
}).listen(7003);
