# Calls the addresses in CALLS over pooled connections, without retries, and responds with the tree of calls. With an argument it
# makes one call.
import collections, http.client, http.server, os, select, signal, sys, threading

pools = collections.defaultdict(list)
stopping = threading.Event()


def call(address):
    try:
        connection = pools[address].pop()
    except IndexError:
        connection = http.client.HTTPConnection(address, timeout=60)
    if connection.sock and select.select([connection.sock], [], [], 0)[0]:  # it was closed while idle
        connection.close()
    connection.request("GET", "/")
    response = connection.getresponse()
    body = response.read().decode()
    pools[address].append(connection)
    if response.status != 200:
        raise OSError(f"{address}: {response.status}: {body}")
    return body


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        status, body = 200, os.environ["NAME"] + ("*" if "Old-Path" in self.headers else "")
        try:
            if called := [call(address) for address in os.environ.get("CALLS", "").split()]:
                body += "(" + ",".join(called) + ")"
        except Exception as e:
            status, body = 502, f"{body}: {e!r}"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if stopping.is_set():
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *args):
        pass


def stop(*_):
    stopping.set()
    threading.Timer(5, server.shutdown).start()


if len(sys.argv) > 1:
    print(call(sys.argv[1]))
    sys.exit()
server = http.server.ThreadingHTTPServer((os.environ.get("HOST", ""), int(os.environ["PORT"])), Handler)
signal.signal(signal.SIGTERM, stop)
server.serve_forever()
