// Has the role `round-trip` for Kafka's Java client. ../README.md describes the arguments and the output.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class RoundTrip {
  public static void main(String[] args) throws Exception {
    var settings = new ObjectMapper().readValue(System.getenv("SETTINGS"), Properties.class);
    settings.put("bootstrap.servers", args[1]);
    var topic = args[2];
    var endpoint = settings.getProperty("sasl.oauthbearer.token.endpoint.url", "");
    System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", endpoint);

    var unread = new HashSet<String>();
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      new BufferedReader(new InputStreamReader(System.in)).lines().forEach(key -> {
        unread.add(key);
        producer.send(new ProducerRecord<>(topic, key, "x".repeat(10_000)), (_, error) ->
            System.out.println(error == null ? "acknowledged " + key : "failed " + key + " " + error));
      });
      producer.flush();
      reportThrottle("produce", producer.metrics());
    }

    settings.put("group.id", topic);
    settings.put("auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (!unread.isEmpty()) {
        for (var record : consumer.poll(Duration.ofMillis(200))) {
          var event = unread.remove(record.key()) ? "received " : "repeated ";
          System.out.println(event + record.key() + " " + record.partition());
        }
      }
      reportThrottle("fetch", consumer.metrics());
    }
  }

  static void reportThrottle(String api, Map<MetricName, ? extends Metric> metrics) {
    metrics.forEach((name, metric) -> {
      if (name.name().equals(api + "-throttle-time-max") && (double) metric.metricValue() > 0)
        System.out.println("throttled " + api);
    });
  }
}
