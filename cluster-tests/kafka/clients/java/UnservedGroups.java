// Joins a share group or a streams group, and prints the error with which that fails, followed by its causes.
// The arguments are the brokers, either "share" or "streams", and a folder for the state of Kafka Streams.

import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

public class UnservedGroups {
  public static void main(String[] arguments) throws Exception {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("state.dir", arguments[2]);
    Throwable error = arguments[1].equals("share") ? joinShareGroup(settings) : joinStreamsGroup(settings);
    for (; error != null; error = error.getCause()) System.out.println(error);
    System.exit(0);
  }

  static Throwable joinShareGroup(Properties settings) {
    settings.put("group.id", "sharers");
    var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    try {
      consumer.subscribe(List.of("orders"));
      while (true) consumer.poll(Duration.ofMillis(100));
    } catch (RuntimeException error) {
      return error;
    }
  }

  static Throwable joinStreamsGroup(Properties settings) throws Exception {
    settings.put("application.id", "streamers");
    settings.put("group.protocol", "streams");
    var topology = new StreamsBuilder();
    topology.stream("orders").foreach((key, value) -> {});
    var streams = new KafkaStreams(topology.build(), settings);
    var failure = new CompletableFuture<Throwable>();
    streams.setUncaughtExceptionHandler(error -> {
      failure.complete(error);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    return failure.get();
  }
}
