// Commits transactions with Kafka's producer and its default settings. Each line of input is a command, whose words are
// separated by tabs. The command's output is followed by a line that says END.
//
//   open BROKERS TOPIC PRODUCERS RECORDS   creates the producers, and commits one transaction of RECORDS with each
//   commit SECONDS                         commits with all producers, closes them, and prints the count and the time

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.IntUnaryOperator;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class TransactionRunner {
  private static final byte[] VALUE = "x".repeat(1024).getBytes();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
  private final String topic;
  private final int records;
  private final int partitions;

  public static void main(String[] unused) {
    var input = new BufferedReader(new InputStreamReader(System.in));
    try {
      TransactionRunner runner = null;
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        String[] words = line.split("\t");
        if (words[0].equals("open")) {
          runner = new TransactionRunner(words[1], words[2], Integer.parseInt(words[3]), Integer.parseInt(words[4]));
        } else {
          runner.commitFor(Double.parseDouble(words[1]));
        }
        System.out.println("END");
      }
    } catch (Exception error) {
      error.printStackTrace();
    }
    // Idle threads would keep the JVM alive.
    System.exit(0);
  }

  private TransactionRunner(String brokers, String topic, int count, int records) throws Exception {
    this.topic = topic;
    this.records = records;
    for (int index = 0; index < count; index++) {
      Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "transactional.id", topic + "-" + index);
      producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
    }
    partitions = producers.get(0).partitionsFor(topic).size();
    sumOverProducers(index -> {
      producers.get(index).initTransactions();
      commit(index, 0);
      return 1;
    });
  }

  private void commitFor(double seconds) throws Exception {
    long start = System.nanoTime();
    int committed = sumOverProducers(index -> {
      int count = 0;
      do commit(index, count++);
      while (System.nanoTime() - start < seconds * 1e9);
      return count;
    });
    double elapsed = (System.nanoTime() - start) / 1e9;
    producers.forEach(KafkaProducer::close);
    System.out.println("{\"committed\":" + committed + ",\"elapsedSeconds\":" + elapsed + "}");
  }

  /** Commits a transaction that writes to two partitions. Each further transaction moves on by one partition. */
  private void commit(int index, int number) {
    var producer = producers.get(index);
    producer.beginTransaction();
    for (int record = 0; record < records; record++) {
      producer.send(new ProducerRecord<>(topic, (index + number + record % 2) % partitions, null, VALUE));
    }
    producer.commitTransaction();
  }

  /** Runs `work` with the index of each producer, all at the same time, and adds up the results. */
  private int sumOverProducers(IntUnaryOperator work) throws Exception {
    List<Callable<Integer>> tasks = new ArrayList<>();
    for (int index = 0; index < producers.size(); index++) {
      int own = index;
      tasks.add(() -> work.applyAsInt(own));
    }
    int sum = 0;
    for (var result : THREADS.invokeAll(tasks)) sum += result.get();
    return sum;
  }
}
