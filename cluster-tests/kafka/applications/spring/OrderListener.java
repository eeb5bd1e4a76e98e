// A Spring Boot application that listens to the topic "orders", and prints each record as a line of JSON.
// It takes all its settings from its arguments, such as --spring.kafka.bootstrap-servers.

import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;

@SpringBootConfiguration
@EnableAutoConfiguration
public class OrderListener {
  public static void main(String[] args) {
    SpringApplication.run(OrderListener.class, args);
  }

  @KafkaListener(topics = "orders")
  void handle(String value) {
    System.out.println("{\"event\":\"handled\",\"value\":\"" + value + "\"}");
  }
}
