// Describes the cluster and a topic with their authorized operations. It then logs a consumer in that calls
// poll(0) only once a second. The arguments are the brokers, the topic and a file with further settings.

import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class SlowPoller {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.load(new FileReader(args[2]));
    settings.put("bootstrap.servers", args[0]);
    try (var admin = Admin.create(settings)) {
      var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
      System.out.println("brokers " + cluster.nodes().get().size() + " " + new TreeSet<>(cluster.authorizedOperations().get()));
      var topics = admin.describeTopics(List.of(args[1]), new DescribeTopicsOptions().includeAuthorizedOperations(true));
      System.out.println("topic " + new TreeSet<>(topics.allTopicNames().get().get(args[1]).authorizedOperations()));
    }
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(List.of(new TopicPartition(args[1], 0)));
      for (int polls = 0; polls < 60 && !isLoggedIn(consumer); polls++) {
        consumer.poll(Duration.ZERO);
        Thread.sleep(1000);
      }
      System.out.println("logged in " + isLoggedIn(consumer));
    }
  }

  static boolean isLoggedIn(KafkaConsumer<?, ?> consumer) {
    return consumer.metrics().values().stream().anyMatch(metric ->
        metric.metricName().name().equals("successful-authentication-total") && (double) metric.metricValue() > 0);
  }
}
