// A Flink job that copies one topic to another exactly once. Its sink has the default settings of Flink,
// among them a transaction timeout of an hour. It reports what it does as lines of JSON.
//
// The arguments are the brokers, the two topics, the naming strategy of the transactions or `default`, a folder, and
// optionally the checkpoint from which to restart. While the folder has the file `pause`, the job stops directly after
// a checkpoint, so that a test can kill it before it has committed that checkpoint's transaction.

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.FlatMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;

public class Copier
    implements FlatMapFunction<String, String>, CheckpointedFunction, CheckpointListener {
  public static void main(String[] arguments) throws Exception {
    String brokers = arguments[0], input = arguments[1], output = arguments[2];
    var source =
        KafkaSource.<String>builder()
            .setBootstrapServers(brokers)
            .setTopics(input)
            .setValueOnlyDeserializer(new SimpleStringSchema());
    var serializer =
        KafkaRecordSerializationSchema.<String>builder()
            .setTopic(output)
            .setKeySerializationSchema(new SimpleStringSchema())
            .setValueSerializationSchema(new SimpleStringSchema());
    var sink =
        KafkaSink.<String>builder()
            .setBootstrapServers(brokers)
            .setRecordSerializer(serializer.build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(output);
    if (!arguments[3].equals("default"))
      sink.setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(arguments[3]));

    var folder = Path.of(arguments[4]);
    var settings = new Configuration();
    settings.setString("execution.checkpointing.interval", "500ms");
    settings.setString("execution.checkpointing.dir", folder.resolve("checkpoints").toUri().toString());
    settings.setString("execution.checkpointing.create-subdir", "false");
    settings.setString("jobmanager.bind-host", "127.0.0.1");
    settings.setString("rest.bind-address", "127.0.0.1");
    if (arguments.length > 5) settings.setString("execution.state-recovery.path", arguments[5]);
    var environment = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
    environment
        .fromSource(source.build(), WatermarkStrategy.noWatermarks(), input)
        .flatMap(new Copier(folder.resolve("pause").toString()))
        .sinkTo(sink.build());
    environment.execute();
  }

  private final String pauseFile;
  private boolean hasCopied;
  /** The checkpoint after which to stop, or 0. Its transaction has records, and is not committed yet. */
  private long lastCheckpoint;

  Copier(String pauseFile) {
    this.pauseFile = pauseFile;
  }

  /** Copies slowly, so that the input lasts for many checkpoints. */
  @Override
  public void flatMap(String value, Collector<String> output) throws InterruptedException {
    output.collect(value);
    hasCopied = true;
    if (lastCheckpoint > 0)
      System.out.println("{\"event\":\"paused\",\"checkpoint\":" + lastCheckpoint + "}");
    Thread.sleep(lastCheckpoint > 0 ? Long.MAX_VALUE : 5);
  }

  @Override
  public void snapshotState(FunctionSnapshotContext context) {
    if (hasCopied && Files.exists(Path.of(pauseFile))) lastCheckpoint = context.getCheckpointId();
    hasCopied = false;
  }

  @Override
  public void notifyCheckpointComplete(long checkpoint) {
    lastCheckpoint = 0;
  }

  @Override
  public void initializeState(FunctionInitializationContext context) {}
}
