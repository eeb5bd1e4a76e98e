// This program produces or consumes with sarama and its default settings.
// ../README.md describes its arguments and its output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	role, brokers, topic := os.Args[1], strings.Split(os.Args[2], ","), os.Args[3]
	sarama.Logger = log.Default()
	if role == "produce" {
		produce(brokers, topic)
	} else {
		consume(brokers, topic)
	}
}

func produce(brokers []string, topic string) {
	producer, err := sarama.NewSyncProducer(brokers, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := sarama.StringEncoder(lines.Text())
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: value, Value: value})
		if err != nil {
			fmt.Println("failed", value, err)
		} else {
			fmt.Println("acknowledged", value)
		}
	}
}

func consume(brokers []string, topic string) {
	group, err := sarama.NewConsumerGroup(brokers, topic, sarama.NewConfig())
	if err != nil {
		log.Fatal(err)
	}
	// Consume returns at the end of each session, so sarama's manual calls it in a loop.
	for {
		if err := group.Consume(context.Background(), []string{topic}, printer{}); err != nil {
			log.Print(err)
		}
	}
}

type printer struct{}

func (printer) Setup(session sarama.ConsumerGroupSession) error {
	fmt.Println("assigned", session.GenerationID())
	return nil
}

func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("received", string(message.Value), message.Partition)
		session.MarkMessage(message, "")
	}
	return nil
}
