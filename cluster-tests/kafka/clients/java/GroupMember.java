// Consumes with Kafka's Java client until it gets SIGTERM. ../README.md describes the arguments and the output.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

public class GroupMember implements ConsumerRebalanceListener {
  public static void main(String[] args) throws Exception {
    String topic = args[2];
    Properties settings = new ObjectMapper().readValue(System.getenv("SETTINGS"), Properties.class);
    settings.put("bootstrap.servers", args[1]);
    settings.put("group.id", topic);
    CountDownLatch closed = new CountDownLatch(1);
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(consumer, closed)));
      if (topic.startsWith("^")) consumer.subscribe(new SubscriptionPattern(topic), new GroupMember());
      else consumer.subscribe(List.of(topic), new GroupMember());
      while (true) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          System.out.println("received " + record.value() + " " + record.partition());
        }
      }
    } catch (WakeupException stopped) {
      System.out.println("stopped");
    } finally {
      closed.countDown();
    }
  }

  private static void stop(KafkaConsumer<?, ?> consumer, CountDownLatch closed) {
    consumer.wakeup();
    try {
      closed.await();
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    System.out.println("assigned");
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
}
