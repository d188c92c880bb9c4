import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** The driver of grpc-java. See drivers in clients_test.go for its requests. */
public final class Driver {
  private static final MethodDescriptor<String, String> METHOD = MethodDescriptor.newBuilder(new StringValue(), new StringValue())
      .setFullMethodName("calls.Echo/Call")
      .setType(MethodDescriptor.MethodType.UNARY)
      .build();

  /** Only the server's one thread uses the sessions. */
  private final Map<String, Channel> sessions = new HashMap<>();

  public static void main(String[] args) throws IOException {
    var server = HttpServer.create(new InetSocketAddress(7005), 0);
    server.createContext("/grpc-java", new Driver()::beginCall);
    server.start();
  }

  private void beginCall(HttpExchange exchange) {
    var query = Splitter.on('&').withKeyValueSeparator('=').split(exchange.getRequestURI().getQuery());
    var target = query.get("host") + ":" + query.get("port");
    var channel = sessions.computeIfAbsent(
        query.get("session"), session -> Grpc.newChannelBuilder(target, InsecureChannelCredentials.create()).build());

    var call = channel.newCall(METHOD, CallOptions.DEFAULT.withDeadlineAfter(Long.parseLong(query.get("timeout")), TimeUnit.SECONDS));
    call.start(new Responder(exchange), new Metadata());
    call.request(1);
    call.sendMessage(query.get("id"));
    call.halfClose();
  }

  private static final class Responder extends ClientCall.Listener<String> {
    private final HttpExchange exchange;
    private String instance = "";

    Responder(HttpExchange exchange) {
      this.exchange = exchange;
    }

    @Override
    public void onMessage(String message) {
      instance = message;
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      var body = (status.isOk() ? instance : status.getCode() + ": " + status.getDescription()).getBytes(UTF_8);
      try (exchange) {
        exchange.sendResponseHeaders(status.isOk() ? 200 : 502, body.length);
        exchange.getResponseBody().write(body);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }

  /** The shop's jars have no protobuf. A StringValue of under 128 ASCII characters is a tag, a length and the text. */
  private static final class StringValue implements MethodDescriptor.Marshaller<String> {
    @Override
    public InputStream stream(String text) {
      return new ByteArrayInputStream(("\n" + (char) text.length() + text).getBytes(UTF_8));
    }

    @Override
    public String parse(InputStream message) {
      try {
        return new String(message.readAllBytes(), UTF_8).substring(2);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}
