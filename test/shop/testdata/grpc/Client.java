import com.google.gson.JsonObject;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.Status;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Calls payments with the defaults of grpc-java, and prints each call as a workload.Call. See grpcCallers for its variables. */
public final class Client {
  private static final int TIMEOUT_SECONDS = 3;

  private Client() {}

  public static void main(String[] args) throws InterruptedException {
    ManagedChannel channel = Grpc.newChannelBuilder(System.getenv("TARGET"), InsecureChannelCredentials.create()).build();
    awaitReady(channel);
    if (Boolean.parseBoolean(System.getenv("STREAM"))) {
      beginCall(channel, "StreamingOutputCall", MethodType.SERVER_STREAMING, CallOptions.DEFAULT);
    }
    while (true) {
      beginCall(channel, "EmptyCall", MethodType.UNARY, CallOptions.DEFAULT.withDeadlineAfter(TIMEOUT_SECONDS, TimeUnit.SECONDS));
      Thread.sleep(Math.round(1000 / rate()));
    }
  }

  /** A new JVM needs longer for its first connection than a call may take, also without the mesh. */
  private static void awaitReady(ManagedChannel channel) throws InterruptedException {
    for (var state = channel.getState(true); state != ConnectivityState.READY; state = channel.getState(true)) {
      var changed = new CountDownLatch(1);
      channel.notifyWhenStateChanged(state, changed::countDown);
      changed.await();
    }
  }

  private static double rate() {
    try {
      return Double.parseDouble(Files.readString(Path.of(System.getenv("RATE_FILE"))));
    } catch (IOException | NumberFormatException e) {
      return Double.parseDouble(System.getenv("RATE"));
    }
  }

  private static void beginCall(Channel channel, String name, MethodType type, CallOptions options) {
    var method = MethodDescriptor.newBuilder(new EmptyMarshaller(), new EmptyMarshaller())
        .setFullMethodName("grpc.testing.TestService/" + name)
        .setType(type)
        .build();
    var call = channel.newCall(method, options);
    call.start(new Reporter(type), new Metadata());
    call.request(Integer.MAX_VALUE);
    call.sendMessage("");
    call.halfClose();
  }

  private static final class Reporter extends ClientCall.Listener<String> {
    private final Instant began = Instant.now();
    private final MethodType type;

    Reporter(MethodType type) {
      this.type = type;
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      var call = new JsonObject();
      call.addProperty("To", "payments");
      call.addProperty("Began", began.toString());
      call.addProperty("Stream", type != MethodType.UNARY);
      call.addProperty("Error", status.isOk() ? "" : status.getCode() + ": " + status.getDescription());
      call.addProperty("Hostname", trailers.get(Metadata.Key.of("hostname", Metadata.ASCII_STRING_MARSHALLER)));
      call.addProperty("Revision", trailers.get(Metadata.Key.of("revision", Metadata.ASCII_STRING_MARSHALLER)));
      System.out.println(call);
    }
  }

  /** All messages are empty, so the client needs no generated code. */
  private static final class EmptyMarshaller implements MethodDescriptor.Marshaller<String> {
    @Override
    public InputStream stream(String message) {
      return InputStream.nullInputStream();
    }

    @Override
    public String parse(InputStream message) {
      return "";
    }
  }
}
