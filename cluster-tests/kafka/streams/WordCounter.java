// A Kafka Streams application that counts the values of the topic `words` exactly once, and writes every new count to
// the topic `counts`. It reports what it does as lines of JSON.
//
// The arguments are the brokers, the state directory and a file. While that file exists, the application waits after it
// has counted the word `pause`, so that a test can freeze it in the middle of a transaction.

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.KeyValueStore;

public class WordCounter implements StateRestoreListener {
  public static void main(String[] arguments) {
    var pauseFile = Path.of(arguments[2]);
    // Short segments let the changelog be compacted within seconds.
    var store =
        Materialized.<String, Long, KeyValueStore<Bytes, byte[]>>as("totals")
            .withLoggingEnabled(Map.of("segment.ms", "1000"));
    var builder = new StreamsBuilder();
    builder
        .<String, String>stream("words")
        .groupBy((key, word) -> word)
        .count(store)
        .toStream()
        .peek((word, count) -> pauseAt(word, pauseFile))
        .mapValues(count -> count.toString())
        .to("counts");

    var streams = new KafkaStreams(builder.build(), settings(arguments[0], arguments[1]));
    streams.setStateListener((state, previous) -> report("\"event\":\"" + state + "\""));
    streams.setGlobalStateRestoreListener(new WordCounter());
    streams.start();
  }

  private static Properties settings(String brokers, String stateDirectory) {
    var settings = new Properties();
    settings.put("bootstrap.servers", brokers);
    settings.put("application.id", "counter");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("state.dir", stateDirectory);
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    // Without a cache, the output has every count, so it shows each lost or repeated record.
    settings.put("statestore.cache.max.bytes", 0);
    // By default, a frozen instance keeps its partitions for 45 seconds.
    settings.put("session.timeout.ms", 8000);
    settings.put("heartbeat.interval.ms", 1000);
    return settings;
  }

  private static void pauseAt(String word, Path pauseFile) {
    if (!word.equals("pause") || !Files.exists(pauseFile)) return;
    report("\"event\":\"paused\"");
    while (Files.exists(pauseFile)) LockSupport.parkNanos(20_000_000);
  }

  private static void report(String fields) {
    System.out.println("{" + fields + "}");
  }

  @Override
  public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

  @Override
  public void onBatchRestored(TopicPartition partition, String store, long end, long records) {}

  @Override
  public void onRestoreEnd(TopicPartition partition, String store, long records) {
    if (records > 0) report("\"event\":\"restored\"");
  }
}
